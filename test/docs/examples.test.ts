// @module-tag process
/**
 * Every shell block of the guides and the reference runs: in the order of its page, in an empty directory,
 * against a real cluster. So a reader who types them gets what the page says.
 *
 * The info string of a block, which GitHub does not show, has two marks:
 * - `file=PATH`: a file that the page tells the reader to write.
 * - `needs=WHAT`: not run, because a test does not have it. commands.test.ts still parses its command lines.
 *
 * The reader of a page with the comment `<!-- without a cluster -->` has no `POLARIS_URL`.
 *
 * `ID` is the newest job, and at the beginning of a page that is one which starts later. `polaris dev` and
 * `polaris node` run until the end of the page.
 */

import { spawn } from 'node:child_process';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { LocalCluster, PROGRAM } from '../../chaos/cluster.ts';
import { takePorts } from '../../chaos/ports.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { needs } from '../support/needs.ts';
import { NO_CLOUD } from '../support/no-cloud.ts';
import { NO_CLUSTER } from '../support/no-cluster.ts';
import { nightly } from '../support/tiers.ts';
import { blocksOf, isRun } from './blocks.ts';

const ROOT = join(import.meta.dirname, '../..');
/** client/wheel.test.ts and readme-commands.test.ts install Polaris, so install.md is left out. */
const PAGES = ['start', 'tasks', 'cluster', 'extend', 'reference']
  .flatMap((folder) => readdirSync(join(ROOT, 'docs', folder)).map((name) => `docs/${folder}/${name}`))
  .filter((page) => page !== 'docs/start/install.md');
const isLocal = (page: string) => readFileSync(join(ROOT, page), 'utf8').includes('<!-- without a cluster -->');
/** What a reader has installed besides Polaris. */
const PACKAGES = ['apache-arrow', 'typescript', '@types', '.bin'];
/** Each mark is an example that no test runs. */
const NEEDS = ['API', 'PostgreSQL', 'Prometheus', 'Redis', 'damaged-disk', 'machines', 'systemd'];

/** Read by bash before the commands of a page. */
const PRELUDE = `
set -e -o pipefail
trap 'echo "$PAGE:$LINENO: $BASH_COMMAND" >&2' ERR
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
npm() { echo 'not run: makeProject has installed it'; }
curl() { command curl --fail-with-body "$@"; }
pip() {
  # client/wheel.test.ts builds and installs the wheel.
  if [[ $2 = *.whl ]]; then export PYTHONPATH="${ROOT}/src/client/python"; return; fi
  python3 -m pip "$@" --quiet --target packages
  export PYTHONPATH=$PWD/packages
}
newest() { command curl -s "$POLARIS_URL/v1/jobs?limit=1" | sed -E 's/^[^[]*\\[\\{"id":"([^"]*).*/\\1/'; }
serve() {
  # cli/dev.test.ts starts three.
  if [ "$2" = dev ]; then set -- "$@" --nodes 1; fi
  local log=$(mktemp -p .)
  "$@" > "$log" 2>&1 &
  until grep -qE '^The cluster is up|"listening"' "$log"; do kill -0 $! || { cat "$log"; return 1; }; sleep 0.05; done
  if [ "$2" = dev ]; then export POLARIS_URL=$(grep -m 1 '^http' "$log"); return; fi
  local address=$(sed -nE 's/.*"address":"([^"]*)".*"listening".*/\\1/p' "$log")
  until command curl -sf -o /dev/null "http://$address/readyz"; do sleep 0.05; done
}
`;

const base = mkdtempSync(join(tmpdir(), 'polaris-examples-'));
let cluster: LocalCluster;
let address = '';

function writeFiles(page: string, dir: string): void {
  for (const { marks, lines } of blocksOf(page)) {
    if (marks['file'] === undefined) continue;
    const path = join(dir, marks['file']);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${lines.join('\n')}\n`.replaceAll('127.0.0.1:7070', address));
  }
}

/** A project that can import what a reader has installed. */
function makeProject(name: string): string {
  const dir = join(base, name);
  mkdirSync(join(dir, 'node_modules'), { recursive: true });
  writeFileSync(join(dir, 'package.json'), '{ "type": "module" }');
  for (const name of PACKAGES) symlinkSync(join(ROOT, 'node_modules', name), join(dir, 'node_modules', name));
  symlinkSync(ROOT, join(dir, 'node_modules/polarisd'));
  return dir;
}

beforeAll(async () => {
  mkdirSync(join(base, 'bin'));
  writeFileSync(join(base, 'bin/polaris'), `#!/bin/sh\nexec "${process.execPath}" "${PROGRAM}" "$@"\n`);
  chmodSync(join(base, 'bin/polaris'), 0o755);
  const jobs = makeProject('cluster');
  for (const page of PAGES) writeFiles(page, jobs);
  const nodes = [{ id: 'n1', role: 'voter', slots: 2 } as const];
  cluster = await LocalCluster.create({ dir: join(base, 'nodes'), nodes, flags: ['--jobs', join(jobs, 'jobs')] });
  cluster.start();
  await cluster.leader();
  address = cluster.url('n1').replace('http://', '');
});

afterAll(async () => {
  await cluster.stop();
  rmSync(base, { recursive: true, force: true });
});

/** The commands of a page, each on its line, with what the reader replaces. */
async function scriptOf(page: string, dir: string): Promise<string> {
  const script: string[] = [];
  for (const { from, lines } of blocksOf(page).filter(isRun))
    for (const [at, line] of lines.entries()) script[from + at] = line;
  const ports = await takePorts(10);
  const replaced: readonly (readonly [RegExp, string])[] = [
    [/^( *)polaris (?=dev|node)/gm, '$1serve polaris '],
    [/(?<![\w"])ID\b/g, '$(newest)'],
    [/(10\.0\.0\.1|127\.0\.0\.1):7070|HOST:PORT/g, address],
    ...ports.map((port, host) => [new RegExp(`10\\.0\\.0\\.${host}:7070`, 'g'), `127.0.0.1:${port}`] as const),
    [/\/(?=(tmp|backups|var\/lib)\/)/g, `${dir}/`],
  ];
  return replaced.reduce(
    (text, [pattern, by]) => text.replaceAll(pattern, by),
    Array.from(script, (line) => line ?? '').join('\n'),
  );
}

for (const page of PAGES) {
  const lines = blocksOf(page)
    .filter(isRun)
    .flatMap((block) => block.lines);
  const options = lines.some((line) => line.startsWith('pip ')) ? needs('pip') : {};
  // The gate runs the README. There, commands.test.ts parses the commands of these pages, and code.test.ts compiles
  // their programs.
  if (lines.length > 0) test(`the commands of ${page} run`, nightly(options), () => runPage(page));
}

async function runPage(page: string): Promise<void> {
  const dir = makeProject(page.replaceAll('/', '-'));
  for (const folder of ['tmp', 'backups', 'var/lib']) mkdirSync(join(dir, folder), { recursive: true });
  writeFiles(page, dir);
  const client = new PolarisClient({ urls: [cluster.url('n1')] });
  // The job of a schedule that is due would become the newest one.
  for (const { key } of await client.schedules()) await client.dropSchedule(key);
  const metadata = { command: ['true'] };
  await client.submit({ name: 'exec', start: 0, end: 1, metadata, options: { at: Date.now() + 3_600_000 } });
  const [prelude, script] = [join(base, 'prelude.sh'), join(base, 'page.sh')];
  writeFileSync(prelude, PRELUDE);
  writeFileSync(script, `${await scriptOf(page, dir)}\n`);
  const env = {
    ...NO_CLOUD,
    ...NO_CLUSTER,
    PATH: `${join(base, 'bin')}${delimiter}${process.env['PATH']}`,
    HOME: dir,
    BASH_ENV: prelude,
    PAGE: page,
    ...(!isLocal(page) && { POLARIS_URL: cluster.url('n1') }),
  };
  const shell = spawn('bash', [script], { cwd: dir, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const exit = new Promise((resolve) => shell.once('exit', resolve));
  const [output, errors] = await Promise.all([text(shell.stdout), text(shell.stderr)]);
  expect(await exit, `${errors}${output}`).toBe(0);
}

test('few examples need what a test does not have', nightly(), () => {
  const marked = ['README.md', ...PAGES].flatMap(blocksOf).flatMap(({ marks }) => marks['needs'] ?? []);
  expect([...new Set(marked)].sort()).toEqual(NEEDS);
  // recipes.test.ts runs the eleven recipes against mocks of their services.
  expect(marked.length).toBeLessThanOrEqual(11 + 10);
});
