// @module-tag process
/**
 * The local engine of `polaris run`: real nodes in this process, in a folder of the test.
 */

import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { hostOf } from '../../src/cli/run/cli-host.ts';
import { folderClientOf } from '../../src/cli/run/folder-request.ts';
import { type CliClient, type CliIo, processIo } from '../../src/cli/terminal/io.ts';
import { systemPrng } from '../../src/node/system-env.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { openLevelStore } from '../../src/raft/store/level-store.ts';
import { cleanUp, expiredOf, FINISHED_RUNS_MAX, isFinished } from '../../src/run/folder/clean-up.ts';
import { FolderClients } from '../../src/run/folder/folder-clients.ts';
import { LOG_FILE_BYTES_MAX, LogFile } from '../../src/run/folder/log-file.ts';
import { type OpenRun, openRun, type RunOptions } from '../../src/run/folder/open-run.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { isListed } from '../../src/run/folder/run-jobs.ts';
import { jobsOfRun, Visit } from '../../src/run/folder/visit-run.ts';
import { REASONS } from '../../src/state/model/reasons.ts';
import { jobOf } from '../cli/fake-io.ts';
import { testDirectory } from '../support/test-directory.ts';

const A = 'aa000000-0000-4000-8000-000000000000';
const B = 'ab000000-0000-4000-8000-000000000000';
const DAY_MS = 86_400_000;

const { connect } = processIo();

function place(directory = testDirectory()) {
  const said: string[] = [];
  const io = { connect, environment: {}, now: Date.now, stderr: { write: (line: string) => said.push(line) } };
  const host = hostOf(io as unknown as CliIo);
  const folder = new RunFolder(directory);
  const open = async (id: string, options: Partial<RunOptions> = {}): Promise<OpenRun> => {
    const run = await openRun(host, { id, folder, ...options });
    onTestFinished(run.close);
    return run;
  };
  return { directory, said, host, folder, open };
}

function submit({ client }: OpenRun, id: string, command = ['true']): Promise<JobJson> {
  return client.submit({ id, name: 'exec', start: 0, end: 1, metadata: { command } });
}

function ended(client: CliClient, id: string): Promise<JobJson> {
  return client.wait(id, { changed: () => new Promise((resolve) => setTimeout(resolve, 10)) });
}

async function statusOf(
  url: string,
  path: string,
  headers: Record<string, string> = {},
  method = 'GET',
): Promise<number> {
  const { hostname, port } = new URL(url);
  const [response] = await once(request({ hostname, port, path, method, headers, agent: false }).end(), 'response');
  response.destroy();
  return response.statusCode;
}

/** Stands for a cluster at the default address. Returns its URL. */
async function clusterWith(job: JobJson): Promise<string> {
  const server = createServer(({ url = '' }, response) => {
    const [, given] = /^\/v1\/jobs\/([\w-]+)/.exec(url) ?? [];
    const isKnown = given === undefined || job.id.startsWith(given);
    const found = given === undefined ? { jobs: [job], next: null } : job;
    response.writeHead(isKnown ? 200 : 404, { 'content-type': 'application/json', connection: 'close' });
    response.end(JSON.stringify(isKnown ? found : { code: 'JOB_NOT_FOUND', detail: 'none' }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe('the node of a run', () => {
  test('answers only its owner, accepts no other node, and has another secret at each start', async () => {
    const { open } = place();
    const run = await open(A);
    await submit(run, A);
    const page = run.pageOf(A);
    const prefix = new URL(page).pathname;
    expect(page).toMatch(new RegExp(`^http://127.0.0.1:\\d+/run-[\\w-]{22}/#/jobs/${A}$`));
    const cluster = { 'polaris-cluster': (await run.client.cluster()).id ?? '', authorization: 'Bearer other' };
    const paths = ['/v1/jobs', '/v1/access', '/v1/events', '/metrics', '/readyz', '/openapi.json', '/data/output/x'];
    for (const path of [...paths, '/nothing', '/web/../v1/jobs', `/run-${'x'.repeat(22)}/v1/jobs`]) {
      expect([path, await statusOf(page, path), await statusOf(page, path, cluster)]).toEqual([path, 401, 401]);
    }
    expect(await statusOf(page, '/v1/jobs', {}, 'POST')).toBe(401);
    expect(await statusOf(page, '/raft', { connection: 'upgrade', upgrade: 'websocket' })).toBe(404);
    for (const path of ['', 'web/page.js', 'v1/jobs', 'metrics']) expect(await statusOf(page, prefix + path)).toBe(200);
    await run.close();
    expect(await statusOf((await open(A)).pageOf(A), `${prefix}v1/jobs`)).toBe(401);
  });

  test('works only when told, also after a move; settings of a cluster do not apply, and the environment is not stored', async () => {
    const first = place();
    const settings = { dataDir: join(first.directory, 'other'), peers: ['n9=127.0.0.1:1'], role: 'worker', slots: 0 };
    const value = randomUUID();
    process.env['OF_THE_CALLER'] = value;
    onTestFinished(() => void delete process.env['OF_THE_CALLER']);
    const seen = join(testDirectory(), 'seen');
    const run = await first.open(A, { settings });
    await submit(run, A, ['sh', '-c', 'env > "$0"', seen]);
    // A grant would have been proposed before this is committed.
    expect((await run.client.label(A, { title: 'held' })).progress).toMatchObject({ pending: 1, leased: 0 });
    await run.close();

    const moved = place(join(testDirectory(), 'moved'));
    fs.renameSync(first.directory, moved.directory);
    const again = await moved.open(A, { settings, jobType: 'exec' });
    const secret = moved.folder.holderOf(A)?.token ?? '';
    expect([run.isNew, again.isNew]).toEqual([true, false]);
    again.startWork();
    expect((await ended(again.client, A)).state).toBe('done');
    await again.close();
    const environment = fs.readFileSync(seen, 'utf8');
    expect(environment).toContain(`OF_THE_CALLER=${value}`);
    expect(environment).not.toContain(secret);
    expect(environment).not.toContain('POLARIS_OWN_PORT');
    const paths = fs
      .readdirSync(moved.directory, { recursive: true })
      .map((name) => join(moved.directory, String(name)));
    const stored = paths.filter((path) => fs.statSync(path).isFile()).map((path) => fs.readFileSync(path, 'latin1'));
    expect(stored.filter((file) => file.includes(value) || file.includes(secret))).toEqual([]);
    expect(fs.readdirSync(moved.directory)).toEqual(['.polaris']);
    expect(moved.folder.read(A, 'jobs.json')?.jobs).toMatchObject([{ id: A, state: 'done' }]);
  });

  test('is refused to a second run of the same command, and is independent of other runs', async () => {
    const { open, folder } = place();
    await submit(await open(A, { note: 'users' }), A);
    await expect(open(A)).rejects.toMatchObject({
      code: 'ALREADY_RUNNING',
      detail: expect.stringContaining(`${process.pid}`),
    });
    const other = await open(B);
    expect(folder.list()).toEqual([
      { id: A, note: 'users', isLive: true },
      { id: B, note: null, isLive: true },
    ]);
    await other.close();
    expect(fs.readdirSync(folder.runsDir), 'nothing was submitted to the other').toEqual([A]);
  });

  test('passes from a visit to a run and back, and the client of the visit follows it', async () => {
    const { open, folder, host } = place();
    const first = await open(A);
    await submit(first, A);
    await first.close();
    const visit = new Visit(host, folder, A);
    onTestFinished(() => visit.close());
    const client = await visit.connect();
    expect(folder.holderOf(A)?.isWorking).toBe(false);
    const run = await open(A);
    expect((await client.label(A, { title: 'visited' })).title).toBe('visited');
    await run.client.datasets.put('rows', Buffer.from('n\n1\n'), { contentType: 'text/csv' });
    await run.client.cancel(A);
    await run.close();
    expect(await text((await client.datasets.get('rows', { accept: 'text/csv' })).body)).toMatch(/^n\s+1\s+$/);
    expect(await client.show(A)).toMatchObject({ title: 'visited', state: 'cancelled' });
  });
});

describe('a holder on another host', () => {
  test('is judged by the lock of the log, and not by its pid', async () => {
    const { open, folder, host } = place();
    const first = await open(A);
    await submit(first, A);
    const holder = must(folder.holderOf(A), 'the run is open');
    expect(holder.host).toBe(hostname());
    await first.close();
    // The pid and the start time are those of a live process here.
    const remote = { ...holder, host: 'pod-1' };
    folder.write(A, 'node.json', remote);
    const { store } = await openLevelStore(folder.dirOf(A), { prng: systemPrng });
    const refusals = await Promise.allSettled([open(A), new Visit(host, folder, A).connect()]);
    await store.close();
    const detail = expect.stringContaining('on the host pod-1');
    expect(refusals).toMatchObject([
      { reason: { code: 'ALREADY_RUNNING', detail } },
      { reason: { code: 'DATA_DIR_BUSY', detail } },
    ]);
    expect(await (await open(A)).client.show(A)).toMatchObject({ id: A });
  });
});

describe('other commands', () => {
  test('do not wait for a job that no run works on', async () => {
    const { open, folder, host } = place();
    const [stopped, live] = [await open(A), await open(B)];
    await submit(stopped, A);
    await stopped.client.pause(A);
    await stopped.close();
    await submit(live, B);
    const clients = new FolderClients(host, {}, folder, await clusterWith(jobOf()));
    onTestFinished(() => clients.close());
    const clientOf = async (id: string) =>
      must(await folderClientOf(clients, 'job watch', { id }), 'the folder has it');
    const [ofStopped, ofLive] = [await clientOf(A), await clientOf(B)];
    const drain = async (items: AsyncIterable<unknown>) => {
      for await (const _ of items);
    };
    const waits = Promise.allSettled([
      ofStopped.wait(A, { untilStalled: true }),
      drain(ofStopped.logs(A, { follow: true })),
      drain(ofStopped.results.follow(A)),
      ofLive.wait(B),
    ]);
    await live.close();
    const refused = (why: string) => ({ reason: { code: 'WRONG_STATE', detail: expect.stringContaining(why) } });
    expect(await waits).toMatchObject([...Array(3).fill(refused('is paused')), refused('is not running')]);
  });

  test('find the jobs of all runs beside those of the default address, and say which has answered', async () => {
    const { open, folder, host, said } = place();
    const [stopped, live] = [await open(A), await open(B)];
    await submit(stopped, A);
    await submit(live, B);
    await stopped.close();
    // As after a crash.
    folder.remove(A, 'jobs.json');
    const remote = jobOf({ id: 'aa100000-0000-4000-8000-000000000000' });
    const url = await clusterWith(remote);
    const ask = async <T>(command: string, args: Record<string, unknown>, use: (client: CliClient) => Promise<T>) => {
      const clients = new FolderClients(host, {}, folder, url);
      said.length = 0;
      try {
        const client = await folderClientOf(clients, command, args);
        return client === null ? null : await use(client);
      } finally {
        await clients.close();
      }
    };
    const show = (id: string) => ask('job show', { id }, async (client) => (await client.show(id)).id);

    const listed = await ask('job list', {}, (client) => client.list());
    expect(listed?.map(({ id, reason }) => [id, reason === REASONS.noRun])).toEqual([
      [B, false],
      [A, true],
      [remote.id, false],
    ]);
    expect(said.join('')).toContain(`--url ${url}`);
    expect(folder.read(A, 'jobs.json'), 'the next list starts no node').not.toBeNull();
    expect(await show('AB')).toBe(B);
    expect(said.join('')).toContain('is a run of .polaris/');
    expect(await show('aa0')).toBe(A);
    expect(said.join('')).toContain('is not running');
    expect(await show('aa1')).toBe(remote.id);
    await expect(show('a')).rejects.toMatchObject({ code: 'AMBIGUOUS_ID' });
    await expect(show('aa')).rejects.toMatchObject({
      code: 'AMBIGUOUS_ID',
      detail: expect.stringContaining(remote.id),
    });
    await ask('job cancel', { id: A }, (client) => client.cancel(A));
    expect(said.join('')).not.toContain('is not running');
    expect(await jobsOfRun(host, folder, A)).toMatchObject([{ state: 'cancelled' }]);
    expect(await ask('job wait', { ids: [A, B] }, (client) => client.wait(A))).toMatchObject({ state: 'cancelled' });
    for (const command of ['job submit', 'worker drain'])
      expect(await ask(command, { id: A }, async () => 1)).toBeNull();
  });

  test('filter the stored jobs as a node does', () => {
    const job = jobOf({ title: 'Spring Mail', labels: { team: 'growth' }, state: 'done' });
    const at = job.createdAt;
    const matching = [
      {},
      { state: 'done' },
      { labels: { team: 'growth' } },
      { search: ' SPRING 111 m=g' },
      { since: at },
    ] as const;
    const others = [
      { state: ['failed'] },
      { name: 'exec' },
      { labels: { team: 'g' } },
      { search: '4111' },
      { until: at },
    ] as const;
    expect(matching.filter((filter) => !isListed(job, filter))).toEqual([]);
    expect(others.filter((filter) => isListed(job, filter))).toEqual([]);
  });
});

describe('the folder', () => {
  test('is private and ignored by git, also if a node has made it', () => {
    const { directory, folder } = place();
    fs.mkdirSync(join(directory, '.polaris/n1'), { recursive: true, mode: 0o755 });
    folder.create();
    expect(fs.statSync(join(directory, '.polaris')).mode & 0o777).toBe(0o700);
    expect(fs.readFileSync(join(directory, '.polaris/.gitignore'), 'utf8')).toBe('*\n');
  });

  test.each([
    ['a link', (path: string) => fs.symlinkSync(testDirectory(), path), 'it is a symbolic link'],
    ['a file', (path: string) => fs.writeFileSync(path, ''), 'it is not a directory'],
  ])('is refused if it is %s', (_what, plant, reason) => {
    for (const name of ['.polaris', '.polaris/runs']) {
      const { directory, folder } = place();
      fs.mkdirSync(join(directory, name, '..'), { recursive: true });
      plant(join(directory, name));
      expect(() => folder.create()).toThrow(reason);
      expect(() => folder.ids()).toThrow(reason);
    }
  });

  test('is refused if another user owns it', () => {
    const { folder } = place();
    folder.create();
    const { geteuid } = process;
    onTestFinished(() => void Object.assign(process, { geteuid }));
    process.geteuid = () => 54_321;
    expect(() => folder.create()).toThrow('it belongs to another user');
  });

  test('has files of version 1, and a run of a later version is not opened', async () => {
    const { folder, open } = place();
    fs.mkdirSync(folder.dirOf(A), { recursive: true });
    const path = join(folder.dirOf(A), 'run.json');
    fs.writeFileSync(path, '{"version":1,"note":"users","unknown":1}');
    expect(folder.list()).toEqual([{ id: A, note: 'users', isLive: false }]);
    fs.writeFileSync(path, '{"version":2}');
    await expect(open(A)).rejects.toThrow('written by a later version');
    expect(fs.readdirSync(folder.dirOf(A))).toEqual(['run.json']);
  });

  test('has a log of bounded size', () => {
    const path = join(testDirectory(), 'node.log');
    const file = new LogFile(path);
    const line = `${'x'.repeat(LOG_FILE_BYTES_MAX / 4 - 1)}\n`;
    for (let count = 0; count < 13; count++) file.write(line);
    file.close();
    expect([path, `${path}.1`].map((name) => fs.statSync(name).size)).toEqual([line.length, LOG_FILE_BYTES_MAX]);
  });
});

describe('clean-up', () => {
  test('takes the finished runs that are old, or beyond the newest', () => {
    const runs = Array.from({ length: FINISHED_RUNS_MAX + 1 }, (_, at) => ({ id: `${at}`, usedAt: at }));
    expect(expiredOf(runs, 1_000)).toEqual(['0']);
    expect(expiredOf(runs.slice(0, 3), 30 * DAY_MS + 2)).toEqual(['1', '0']);
    const states = [['done'], ['cancelled'], ['done', 'failed'], ['failed'], ['paused'], ['done', 'running']] as const;
    const finished = states.map((list) => isFinished(list.map((state) => jobOf({ state }))));
    expect(finished).toEqual([true, true, true, false, false, false]);
  });

  test('keeps an unfinished run, and the command of a removed one starts anew only on request', async () => {
    const { open, folder } = place();
    for (const id of [A, B]) {
      const run = await open(id);
      await submit(run, id);
      if (id === A) await run.client.cancel(id);
      await run.close();
    }
    // As a dry run that was killed leaves it.
    const temporary = randomUUID();
    folder.createRun(temporary);
    folder.write(temporary, 'run.json', { note: null, isTemporary: true });
    expect(await cleanUp(folder, Date.now() + 31 * DAY_MS)).toBe(1);
    await expect(open(A)).rejects.toMatchObject({ code: 'RUN_REMOVED', detail: expect.stringContaining('cancelled') });
    expect(fs.readdirSync(folder.runsDir).sort()).toEqual([B, 'ended']);
    const anew = await open(A, { again: true });
    const { id } = await submit(anew, randomUUID());
    await anew.close();
    expect(await (await open(A)).client.list()).toMatchObject([{ id }]);
  });
});
