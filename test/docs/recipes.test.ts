// @module-tag process
/**
 * Each recipe of docs/tasks/http-calls.md runs against a mock of its service. Only its address, its files and its pace
 * are replaced.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import { must } from '../../src/base/assert.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { run } from '../cli/fake-io.ts';
import { casesOfTier } from '../support/tiers.ts';
import { KEY, type MockService, REFUSED, type Reply, type Request, SERVICES, SPEND_CAP } from './recipe-services.ts';

type Name = keyof typeof SERVICES;

const PAGE = readFileSync(join(import.meta.dirname, '../../docs/tasks/http-calls.md'), 'utf8');
const RECIPES = must(PAGE.split('\n## Recipes\n')[1], 'the page has recipes');
const COMMANDS = new Map(
  RECIPES.split(/^#+ /m).flatMap((section) => {
    const command = /```sh needs=API\n(.*?)\n```/s.exec(section)?.[1];
    return command === undefined ? [] : [[section.slice(0, section.indexOf('\n')), command] as const];
  }),
);
const NAMES = Object.keys(SERVICES) as Name[];
/** A job pauses after about 20 refusals, and has further calls in progress by then. */
const REFUSED_REQUESTS_MAX = 40;

const dir = mkdtempSync(join(tmpdir(), 'polaris-recipes-'));
const rules = join(dir, 'rules.json');
const origins: string[] = [];
const servers: Server[] = [];
let cluster: LocalCluster;

beforeAll(async () => {
  writeFileSync(rules, '{}');
  cluster = await LocalCluster.create({ dir: join(dir, 'nodes'), nodes: [{ id: 'n1', role: 'voter', slots: 2 }] });
  cluster.start('n1', ['env', `POLARIS_HTTP_RULES=${rules}`, `RECIPE_KEY=${KEY}`]);
  await cluster.leader();
});

afterAll(async () => {
  await cluster.stop();
  for (const server of servers) server.close();
  rmSync(dir, { recursive: true, force: true });
});

/**
 * Starts a service, and returns the command of the page for it. A request in a wrong form gets a 400 and fails the
 * test.
 */
async function setUp(name: Name, rowCount: number, reply: (request: Request) => Reply) {
  const { columns, line }: MockService = SERVICES[name];
  const mistakes: unknown[] = [];
  const server = createServer(async (incoming, response) => {
    const request = { path: incoming.url ?? '', headers: incoming.headers, text: await text(incoming) };
    try {
      expect(incoming.method).toBe('POST');
      const [status, body, headers] = reply(request);
      response.writeHead(status, { 'content-type': 'application/json', ...headers }).end(JSON.stringify(body));
    } catch (thrown) {
      mistakes.push(thrown);
      response.writeHead(400).end();
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  servers.push(server);
  origins.push(`http://127.0.0.1:${port}`);
  const secrets = [...RECIPES.matchAll(/\{secret\.(\w+)\}/g)].map(([, one]) => [
    one,
    { env: 'RECIPE_KEY', for: origins },
  ]);
  // The jobs of other tests read the file meanwhile.
  writeFileSync(`${rules}.new`, JSON.stringify({ secrets: Object.fromEntries(secrets) }));
  renameSync(`${rules}.new`, rules);
  const rows = Array.from({ length: rowCount }, (_, at) => at + 1);
  const input = join(dir, `${port}.csv`);
  writeFileSync(input, `${[columns, ...rows.map(line)].join('\n')}\n`);
  const command = must(COMMANDS.get(name), 'the page has the recipe')
    .replace(/https?:\/\/[^/]+/g, `http://127.0.0.1:${port}`)
    .replace(/--input \S+/, `--input ${input}`)
    .replace(/ > \S+$/, '')
    .replace(/--rate \S+/, '--rate 1000/s')
    .replace('when.after=60', 'when.after=1');
  const script = `polaris() { printf '%s\\0' "$@"; }\n${command}`;
  const words = execFileSync('bash', ['-c', script], { encoding: 'utf8' }).split('\0').slice(0, -1);
  const url = cluster.url('n1');
  const client = new PolarisClient({ urls: [url], onWarning() {} });
  const polaris = async () => {
    const ran = await run(words, { client, environment: { POLARIS_URL: url } });
    if (mistakes.length > 0) throw mistakes[0];
    const id = must(/[\da-f]{8}-[\da-f-]{27}/.exec(ran.stderr)?.[0], ran.stderr);
    return { ...ran, job: await client.show(id) };
  };
  return { rows, polaris };
}

test('each recipe has a mock, and at most five lines', () => {
  expect([...COMMANDS.keys()]).toEqual(NAMES);
  expect([...COMMANDS.values()].filter((command) => command.split('\n').length > 5)).toEqual([]);
});

test.concurrent.each<[Name, Reply]>(
  casesOfTier(
    [...NAMES.map((name): [Name, Reply] => [name, SERVICES[name].refusal]), ['Anthropic chat', SPEND_CAP]],
    2,
  ),
)('%s pauses for a refused account, and then answers each row through the throttling (%#)', async (name, refusal) => {
  const { accept, answer, line, ...service }: MockService = SERVICES[name];
  const throttles = [...service.throttles];
  const served: number[] = [];
  let [isRepaired, refusedCount] = [false, 0];
  const { rows, polaris } = await setUp(name, name.endsWith('embeddings') ? 450 : 80, (request) => {
    const accepted = accept(request);
    // A key that has worked makes a 401 wait for a new one, so that refusal begins with the first request.
    if (!isRepaired && (served.length > 0 || refusal[0] === 401)) {
      refusedCount++;
      return refusal;
    }
    const throttle = isRepaired ? throttles.shift() : undefined;
    if (throttle !== undefined) return throttle;
    served.push(...accepted.rows);
    return [200, accepted.body];
  });

  const paused = await polaris();
  expect(paused, paused.stderr).toMatchObject({ exit: 7, job: { state: 'paused', progress: { failed: 0 } } });
  expect(paused.stderr).toContain(REFUSED);
  expect(refusedCount).toBeLessThanOrEqual(REFUSED_REQUESTS_MAX);

  isRepaired = true;
  const done = await polaris();
  expect(done, done.stderr).toMatchObject({ exit: 0, job: { id: paused.job.id } });
  expect(done.stderr).not.toContain('warning');
  expect(done.stdout.trimEnd().split('\n').slice(1)).toEqual(rows.map((row) => `${line(row)},${answer(row)}`));
  expect([served.toSorted((one, other) => one - other), throttles]).toEqual([rows, []]);
});

test.concurrent.each<[Name, unknown]>([
  ['GraphQL', { data: { productUpdate: { product: null, userErrors: [{ field: ['title'], message: 'too long' }] } } }],
  ['Gemini chat', { promptFeedback: { blockReason: 'SAFETY' } }],
  ['OpenAI chat', { choices: [{ index: 0, message: { content: 'The te' }, finish_reason: 'length' }] }],
])('%s fails a row whose answer has the status 200 and is no success', async (name, rejection) => {
  const { polaris } = await setUp(name, 3, (request) => {
    const { rows, body } = SERVICES[name].accept(request);
    return [200, rows[0] === 2 ? rejection : body];
  });
  expect(await polaris()).toMatchObject({ exit: 3, job: { progress: { done: 2, failed: 1 } } });
});

test.concurrent('OpenAI embeddings halves a chunk that is above the rate limit of a whole minute', async () => {
  const error = { message: 'Request too large for the model', type: 'tokens', code: 'rate_limit_exceeded' };
  const { polaris } = await setUp('OpenAI embeddings', 100, (request) => {
    const { rows, body } = SERVICES['OpenAI embeddings'].accept(request);
    return rows.length > 60 ? [429, { error }] : [200, body];
  });
  expect(await polaris()).toMatchObject({ exit: 0, job: { progress: { done: 100 } } });
});
