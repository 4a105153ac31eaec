// @module-tag process
/** `polaris run` with other fields than its unfinished job, in a folder and on a cluster. */

import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { MIB } from '../../src/base/units.ts';
import { removeFinished } from '../../src/run/folder/clean-up.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { formerKeyOf } from '../../src/run/upgrade/former-keys.ts';
import { namespacePerTest } from '../cluster/namespaces.ts';
import { type Database, takeDatabase } from '../support/databases.ts';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { type Ended, lastLine, writeScript } from './calls.ts';
import { polarisIn } from './in-process.ts';

const shared = namespacePerTest();
const idIn = ({ stderr }: Ended): string => /\(job (\S+)\)$/.exec(lastLine(stderr))?.[1] ?? stderr;

/** Four rows, and a service that answers the last two with the status of `statusOf`. */
async function setUp(place: 'folder' | 'cluster', statusOf: (request: string) => number = () => 201) {
  const dir = testDirectory();
  const rows = join(dir, 'rows.csv');
  writeFileSync(rows, 'id\n1\n2\n3\n4\n');
  const accepted: string[] = [];
  const server = createServer(async (request, response) => {
    const { url, headers } = request;
    const seen = `${url} ${headers.authorization ?? ''} ${await text(request)}`;
    const status = /^\/[12]/.test(seen) ? 201 : statusOf(seen);
    if (status === 201) accepted.push(seen);
    response.writeHead(status).end('{"ok":true}');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const polaris = (...words: readonly string[]): Promise<Ended> =>
    polarisIn(dir, words, { env: place === 'folder' ? {} : shared().env });
  const url = `url=http://127.0.0.1:${(server.address() as AddressInfo).port}/{row.id}`;
  return {
    ...{ dir, rows, polaris, accepted },
    ids: () => accepted.map((seen) => seen[1]).join(''),
    post: (query: string, ...words: readonly string[]) =>
      polaris('run', 'http', '--input', rows, '-j', '1', 'method=POST', url + query, ...words),
  };
}

test.each(casesOfTier(['cluster', 'folder'] as const))(
  'in a %s, a repaired body needs --amend, and is in the proof',
  async (place) => {
    const { post, ids, accepted } = await setUp(place, (request) => (request.includes('wrong') ? 422 : 201));
    const failed = await post('', 'body.text=wrong');
    expect(failed).toMatchObject({ exit: 3, stderr: expect.stringContaining('add --amend') });
    const refused = await post('', 'body.text=right');
    expect([refused.exit, ids()]).toEqual([1, '12']);
    expect(refused.stderr).toMatch(new RegExp(`${idIn(failed)}.* in body.*--amend.*--again`));

    const amended = await post('', 'body.text=right', '--amend');
    expect([amended.exit, idIn(amended), accepted.at(-1)]).toEqual([0, idIn(failed), expect.stringContaining('right')]);
    expect(lastLine(amended.stderr)).toMatch(/^Verified: 4 of 4.* body from ([0-9a-f]{6}) to (?!\1)[0-9a-f]{6}/);
    for (const body of ['body.text=right', 'body.text=wrong']) {
      expect((await post('', body)).stderr).toMatch(/has finished this work.*--again.*--run-name/);
    }
    expect(await post('', 'body.text=right', '--run-name', 'posts')).toMatchObject({ exit: 0 });
    expect(ids()).toBe('1234');
  },
);

test('a run pauses at an answer that is too large, and continues with the chunkBytes that it names', async () => {
  const { polaris, rows } = await setUp('cluster');
  const paid: number[][] = [];
  const server = createServer(async (request, response) => {
    const ids = JSON.parse(await text(request));
    paid.push(ids);
    response.end(JSON.stringify({ sum: ids[0], padding: ids.length > 1 ? ' '.repeat(2 * MIB) : '' }));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const url = `url=http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const command = ['run', 'http', '--input', rows, '-j', '1', url, 'chunk=2', 'body={rows.id}', 'result.sum=sum'];
  const paused = await polaris(...command);
  expect([paused.exit === 0, paid]).toEqual([false, [[1, 2]]]);
  const continued = await polaris(...command, /chunkBytes=\d+/.exec(paused.stderr)![0]);
  expect([continued.exit, paid.slice(1).flat().sort()], continued.stderr).toEqual([0, [1, 2, 3, 4]]);
  expect(lastLine(continued.stderr)).toMatch(/^Verified: 4 of 4 points done, up to 2 ran again/);
});

test('a run that began with the key "0" in its body is not started over with a list', nightly(), async () => {
  const { post, ids, accepted } = await setUp('cluster', (request) => (request.includes('[') ? 201 : 422));
  const failed = await post('?indexes', 'body.tags={"0":"a"}');
  const kept = await post('?indexes', 'body.tags.0=a');
  expect([idIn(kept), kept.stderr]).toEqual([idIn(failed), expect.stringContaining('For lists, add --amend')]);
  await post('?indexes', 'body.tags.0=a', '--amend');
  const stored = await post('?indexes', 'body.tags.0=a');
  expect([stored.stderr, ids()]).toEqual([expect.stringContaining(`job ${idIn(failed)} has finished`), '1234']);
  expect([stored.stderr.includes('For lists'), accepted.at(-1)]).toEqual([false, '/4?indexes  {"tags":["a"]}']);
});

test(
  'a new token continues a job that stopped at 401, and its command runs nothing after the clean-up',
  nightly(),
  async () => {
    const { dir, post, ids } = await setUp('folder', (request) => (request.includes('expired') ? 401 : 201));
    const failed = await post('?access_token=expired');
    const renewed = await post('?access_token=renewed');
    expect([renewed.exit, idIn(renewed)]).toEqual([0, idIn(failed)]);
    expect(renewed.stderr).not.toMatch(/expired|renewed/);
    expect(lastLine(renewed.stderr)).toContain('url from one token to another token');
    await removeFinished(new RunFolder(dir), idIn(failed));
    expect([(await post('?access_token=renewed')).stderr, ids()]).toEqual([
      expect.stringContaining('RUN_REMOVED'),
      '1234',
    ]);
  },
);

test('a live key does not continue the rows of a test key unasked, and a renewed one is named', async () => {
  const { post, ids, rows } = await setUp('cluster', (request) => (request.includes('expired') ? 401 : 201));
  const withKey = (key: string) => post('', `headers.Authorization=Bearer ${key}`);
  await withKey('sk_test_expired012345');
  const refused = await withKey('sk_live_renewed012345');
  expect([refused.exit, refused.stderr, ids()]).toEqual([1, expect.stringMatching(/another account.*--again/), '12']);
  writeFileSync(rows, 'id\n1\n2\n3\n');
  expect([(await withKey('sk_live_renewed012345')).exit, ids()]).toEqual([1, '12']);
  const repaired = await withKey('sk_test_renewed012345');
  expect([lastLine(repaired.stderr), ids()]).toEqual([
    expect.stringMatching(/^Verified: .*another headers\.Authorization/),
    '123',
  ]);
  expect(refused.stderr + repaired.stderr).not.toContain('sk_');
});

test('a new token is refused after other failures, and --again gives it a job of its own', nightly(), async () => {
  const { post, ids } = await setUp('cluster', (request) => (request.includes('first') ? 422 : 201));
  await post('', 'headers.Authorization=first');
  const refused = await post('', 'headers.Authorization=second');
  expect([refused.exit, ids()]).toEqual([1, '12']);
  expect(refused.stderr).toMatch(/in headers\.Authorization.*another account/);
  expect(refused.stderr).not.toMatch(/first|second/);
  expect([(await post('', 'headers.Authorization=second', '--again')).exit, ids()]).toEqual([0, '121234']);
});

test('`job set` changes a job that has failed, and the first command does not undo that', async () => {
  const { post, polaris, ids } = await setUp('cluster', (request) => (request.includes('first') ? 403 : 201));
  const id = idIn(await post('', 'headers.Authorization=first'));
  expect((await polaris('job', 'set', id, 'result=body')).stderr).toMatch(/result cannot change/);
  expect((await polaris('job', 'set', id, 'headers.Authorization=second', 'timeoutMs=9000')).exit).toBe(0);
  expect([(await post('', 'headers.Authorization=first')).exit, ids()]).toEqual([0, '1234']);
  const { stdout } = await polaris('job', 'verify', id);
  expect(stdout).toMatch(/changed +headers\.Authorization from one token to another token$/m);
});

test('a corrected `expect` continues its job', nightly(), async () => {
  const { post } = await setUp('cluster');
  const failed = await post('', 'expect.ok=false');
  const corrected = await post('', 'expect.ok=true', 'timeoutMs=9000');
  expect([failed.exit, corrected.exit, idIn(corrected)]).toEqual([3, 0, idIn(failed)]);
});

test('a repaired command line runs the rows that are left, also if it turns into a script', async () => {
  const { dir, rows, polaris } = await setUp('cluster');
  const path = writeScript(dir, 'work', `test $2 -le $1 || exit 1; echo $2 >> ${dir}/log; echo $2`);
  expect((await polaris('run', '--input', rows, '-j', '1', '--', path, '2', '{row.id}')).exit).toBe(3);
  expect(await polaris('run', '--input', rows, '-j', '1', '--amend', '--', `${path} 4 {row.id} | cat`)).toMatchObject({
    exit: 0,
    stdout: '1\n2\n3\n4\n',
  });
  expect(readFileSync(join(dir, 'log'), 'utf8')).toBe('1\n2\n3\n4\n');
});

test('a program that stays is started again for an amended command line', async () => {
  const { dir, polaris } = await setUp('cluster');
  const path = writeScript(dir, 'stay', `while read from to; do echo $1 >> ${dir}/log; echo $to >&3; done`);
  const words = ['run', 'exec', 'stays=true', '--start', '0', '--end', '2'];
  await polaris(...words, '--option', 'pauseAfter=1', '--', path, 'old');
  expect(await polaris(...words, '--amend', '--', path, 'new')).toMatchObject({ exit: 0 });
  expect(readFileSync(join(dir, 'log'), 'utf8')).toBe('old\nnew\n');
});

test('the failed rows of a function run with more memory and smaller chunks, without --amend', nightly(), async () => {
  const { dir, rows, polaris } = await setUp('cluster');
  const source = `import { resourceLimits } from 'node:worker_threads';
    export default (rows) => rows.map(({ id }) => {
      const mb = resourceLimits.maxOldGenerationSizeMb;
      if (id > 2 && mb < 200) throw new Error('too large');
      return { mb, size: rows.length };
    });`;
  writeFileSync(join(dir, 'size.mjs'), source);
  const words = ['run', join(dir, 'size.mjs'), '--input', rows, '--option', 'maxAttempts=1'];
  await polaris(...words, '--chunk', '2', '--option', 'memoryMb=100');
  const again = () => polaris(...words, '--chunk', '1', '--option', 'memoryMb=200');
  const ended = { exit: 0, stdout: 'id,mb,size\n1,100,2\n2,100,2\n3,200,1\n4,200,1\n' };
  expect(await again()).toMatchObject(ended);
});

test(
  'the remaining rows of a Python function get its amended params, and then its code',
  nightly(needs('python3')),
  async () => {
    const { dir, rows, polaris } = await setUp('cluster');
    const call = (edition: string, ...more: readonly string[]): Promise<Ended> => {
      const source = `def tag(row, context):\n    return {"tag": "${edition}" + context.params["x"]}\n`;
      writeFileSync(join(dir, 'tag.py'), source);
      return polaris('run', `${dir}/tag.py:tag`, '--input', rows, ...more);
    };
    await call('old', 'params.x=A', '--option', 'pauseAfter=1');
    await call('old', 'params.x=B', '--option', 'pauseAfter=2', '--amend');
    const stdout = 'id,tag\n1,oldA\n2,oldB\n3,newB\n4,newB\n';
    expect(await call('new', 'params.x=B', '--amend')).toMatchObject({ exit: 0, stdout });
  },
);

test('a failed program shows its stdout and its error once, and the advice needs no job id', async () => {
  const { dir, rows, polaris } = await setUp('folder');
  const path = writeScript(dir, 'lint', 'test $1 != 2 && exit; echo finding; echo summary >&2; exit 1');
  const { stdout, stderr } = await polaris('run', '--input', rows, '--option', 'maxAttempts=2', '--', path, '{}');
  expect([stdout, stderr.match(/finding|summary/g)]).toEqual(['', ['summary', 'finding']]);
  expect(stderr).toContain('(row 2)\nTo list all failures: polaris job failures\n');
  expect((await polaris('job', 'failures')).stdout).toContain('exit 1: summary');
});

describe('a backfill', needs('postgres'), () => {
  let server: Database;
  beforeAll(async () => {
    server = await takeDatabase();
  });
  afterAll(() => server.release());

  /** The server takes any password. */
  const fieldsOf = (table: string, password: string, value: string) => ({
    url: server.url.replace('@', `:${password}@`),
    table,
    statement: `UPDATE ${table} SET n = n + ${value} WHERE id >= :start AND id < :end`,
  });
  const wordsOf = (fields: object) => Object.entries(fields).map(([name, value]) => `${name}=${value}`);
  const create = (table: string) =>
    server.query(
      `CREATE TABLE ${table} (id int PRIMARY KEY, n int); INSERT INTO ${table} VALUES (1, 0), (2, 0), (3, 0)`,
    );
  const valuesOf = async (table: string) =>
    (await server.query(`SELECT n FROM ${table} ORDER BY id`)).map(({ n }) => n).join();

  test('takes a repaired statement and a new password, and is known in a new folder', nightly(), async () => {
    const [cluster, folder] = [await setUp('cluster'), await setUp('folder')];
    await create('a');
    const call = (place: typeof cluster, password: string, value: string, ...flags: readonly string[]) =>
      place.polaris('run', 'sql', ...wordsOf(fieldsOf('a', password, value)), ...flags);
    const failed = await call(cluster, 'first', '1 + 0 / (3 - id)', '--option', 'maxAttempts=1');
    expect([failed.exit, await valuesOf('a')]).toEqual([3, '1,1,0']);
    expect((await call(cluster, 'second', '5')).stderr).toMatch(/in statement; nothing ran.*--amend/);
    const amended = await call(cluster, 'second', '5', '--amend');
    expect(lastLine(amended.stderr)).toMatch(/^Verified: .*; changed on the way: statement from \w{6} to \w{6} \(job/);
    expect((await call(cluster, 'third', '5')).stderr).toMatch(/has finished this work.*--again.*--run-name/);
    const repeated = [
      await call(cluster, 'third', '5', '--run-name', 'a'),
      await call(folder, 'fourth', '5', '--amend'),
    ];
    expect(repeated.map((ended) => [ended.exit, idIn(ended)])).toEqual([0, 0].map((exit) => [exit, idIn(failed)]));
    expect((await call(cluster, 'second', '7', '--amend')).stderr).toMatch(/no unfinished job/);
    expect(await valuesOf('a')).toBe('1,1,5');
  });

  test('is refused once it has finished, even in a new folder, and one new name skips it', async () => {
    await create('named');
    const call = async (...flags: readonly string[]) =>
      (await setUp('folder')).polaris('run', 'sql', ...wordsOf(fieldsOf('named', 'first', '1')), ...flags);
    expect((await call()).exit).toBe(0);
    expect(await call()).toMatchObject({ exit: 1, stderr: expect.stringMatching(/finished this work.*--run-name/) });
    for (const _ of [1, 2]) expect(await call('--run-name', 'monday')).toMatchObject({ exit: 0 });
    expect(await valuesOf('named')).toBe('1,1,1');
    expect(await call('--run-name', 'tuesday')).toMatchObject({ exit: 0 });
    expect(await valuesOf('named')).toBe('2,2,2');
  });

  test('takes a repaired transform and smaller chunks, and a time-out from job set', nightly(), async () => {
    const { dir, polaris } = await setUp('cluster');
    await create('t');
    const select = 'SELECT id FROM t WHERE id >= :start AND id < :end';
    const statement = 'UPDATE t SET n = t.n + r.value::int FROM :rows AS r WHERE t.id = r.id';
    const fields = { url: server.url, table: 't', select, statement, transform: join(dir, 'value.mjs') };
    const call = (value: string, ...more: readonly string[]): Promise<Ended> => {
      writeFileSync(fields.transform, `export default (rows) => rows.map(({ id }) => ({ value: ${value} }));`);
      return polaris('run', 'sql', ...wordsOf(fields), '--option', 'backoffMs=10', ...more);
    };
    const failed = await call('id < 3 ? 1 : missing', 'chunk=2');
    expect(await valuesOf('t'), failed.stderr).toBe('1,1,0');
    const { stdout } = await polaris('job', 'set', idIn(failed), 'taskTimeoutMs=60000', '-o', 'json');
    expect(JSON.parse(stdout).options.taskTimeoutMs).toBe(60_000);
    const amended = await call('5', 'chunk=1', '--amend');
    expect([amended.exit, await valuesOf('t')], amended.stderr).toEqual([0, '1,1,5']);
  });

  /** The key of an earlier release includes its namespace, and a folder has only the default one. */
  function inDefaultNamespace() {
    const [dir, env] = [testDirectory(), { POLARIS_URL: shared().url }];
    return { polaris: (...words: readonly string[]) => polarisIn(dir, words, { env }) };
  }

  test('with the key of an earlier release is found with another password, and by its fence', nightly(), async () => {
    const [cluster, folder] = [inDefaultNamespace(), await setUp('folder')];
    await create('b');
    const metadata = fieldsOf('b', 'first', '1');
    const id = formerKeyOf({ name: 'sql', metadata }, null);
    await cluster.polaris('job', 'submit', 'sql', ...wordsOf(metadata), '--id', id, '--wait');
    const repeated = await cluster.polaris('run', 'sql', ...wordsOf(fieldsOf('b', 'second', '1')));
    expect(repeated.stderr).toContain(`job ${id} has finished this work`);
    const { stderr } = await folder.polaris('run', 'sql', ...wordsOf(metadata));
    expect([stderr, await valuesOf('b')]).toEqual([expect.stringContaining('has the progress of this'), '1,1,1']);
  });

  test('of an earlier release is known by its fence once it has gone on with another password', nightly(), async () => {
    const [cluster, folder] = [inDefaultNamespace(), await setUp('folder')];
    await create('c');
    const metadata = fieldsOf('c', 'first', '1');
    const id = formerKeyOf({ name: 'sql', metadata }, null);
    await cluster.polaris(
      'job',
      'submit',
      'sql',
      ...wordsOf(metadata),
      '--id',
      id,
      '--option',
      'pauseAfter=1',
      '--wait',
    );
    const line = ['run', 'sql', ...wordsOf(fieldsOf('c', 'second', '1'))];
    expect(idIn(await cluster.polaris(...line))).toBe(id);
    const { stderr } = await folder.polaris(...line);
    expect([stderr, await valuesOf('c')]).toEqual([expect.stringContaining('has the progress of this'), '1,1,1']);
  });
});
