// @module-tag process
/** `polaris run` counts the rows that are done without an answer, and fails those whose answer is rejected or lost. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { FIRST_ANSWERS } from '../../../src/base/services/services.ts';
import { lastLine } from '../../run/calls.ts';
import { polarisIn } from '../../run/in-process.ts';
import { testDirectory } from '../../support/test-directory.ts';

function folder() {
  const dir = testDirectory();
  return {
    run: (words: readonly string[], stdin = '') => polarisIn(dir, ['run', ...words], { stdin }),
    write: (name: string, text: string) => writeFileSync(join(dir, name), text),
  };
}

const BODIES: Readonly<Record<string, string>> = { full: '{"a":1,"b":2}', half: '{"a":1}', page: '{"a":', empty: '' };

test('empty answers of a service are counted, also when their rows are reused and when nothing runs', async () => {
  const { run, write } = folder();
  const server = createServer(({ url = '' }, response) => response.end(BODIES[url.slice(1)])).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const url = `url=http://127.0.0.1:${(server.address() as AddressInfo).port}/{row.kind}`;
  const words = ['http', '--input', 'in.csv', url, 'result.a=a', 'result.b=b', 'result.sent={row.id}'];
  const line = async (...flags: string[]) => lastLine((await run([...words, ...flags])).stderr);
  write('in.csv', 'id,kind\n1,full\n2,empty\n3,half\n4,empty\n5,page\n');
  const all = await run([...words, '--all-rows']);
  expect(all.stdout).toMatch(/^id,kind,a,b,sent,error\n1,full,1,2,1,\n2,empty,,,2,\n.*\n.*\n5,page,,,,.*not JSON.*\n$/);
  expect(lastLine(all.stderr)).toMatch(/^Incomplete: 4 of 5 \w+ done, 2 without an answer, "b" empty in 1, 1 failed/);
  write('in.csv', 'id,kind\n1,full\n2,empty\n3,half\n4,empty\n5,full\n');
  expect(await line()).toMatch(/^Verified: 5 of 5 \w+ done, 2 without an answer, "b" empty in 1, 1 ran, 4 reused/);
  expect(await line('--reuse')).toMatch(/2 without an answer, .*nothing ran now/);
});

/** Returns the field `url` of a service on loopback. */
async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return `url=http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
}

const numbers = (count: number) => `n\n${Array.from({ length: count }, (_, n) => `${n}\n`).join('')}`;

test('a rejected item fails its row, unless the job accepts it', async () => {
  const { run, write } = folder();
  const good = [{ code: 450, url: '/ada' }, { status: 204 }, { status: 'NOT_FOUND' }, { url: null }];
  const bad = [
    { status: '409' },
    { response: { status: 409 } },
    { success: false, n: 6 },
    { status: 409, url: '/a', message: 'taken' },
  ];
  const url = await serve((_, response) => response.end(JSON.stringify({ items: [...good, ...bad] })));
  write('in.csv', numbers(8));
  const words = ['http', '--input', 'in.csv', url, 'chunk=8', 'body={rows}', 'each=items', 'result.url=url'];
  for (const more of [[], ['expect.error=null', '--again']]) {
    const { exit, stdout, stderr } = await run([...words, ...more]);
    expect([exit, stdout]).toEqual([3, 'n,url\n0,/ada\n1,\n2,\n3,\n']);
    expect(stderr).toContain('"status" is 409');
  }
  expect((await run([...words, 'status.2xx=done', '--again'])).exit).toBe(0);
});

test('a job pauses if its first answers have none of the paths, and a resume accepts them', async () => {
  const { run, write } = folder();
  let calls = 0;
  const url = await serve((_, response) => response.end(`{"data":{"score":${++calls}}}`));
  write('in.csv', numbers(100));
  const words = ['http', '--input', 'in.csv', '--slots', '1', `${url}{row.n}`, 'result.score=data.scroe'];
  const paused = await run(words);
  expect(paused.exit).toBe(7);
  // The next task may begin before the recall reaches it.
  expect(calls).toBeLessThan(5 * FIRST_ANSWERS);
  expect(paused.stderr).toContain('answers lack "data.scroe" for "result.score" (data has the fields score)');
  expect([(await run(words)).exit, calls]).toEqual([0, 100]);
});

test.each([
  [1, 1, 'its first answer lacks "scroe"'],
  [3, 1, 'its first 3 answers lack "scroe"'],
  [30, 8, 'answers lack "scroe"'],
])('%i rows on %i slots pause for a misspelt path, and a resume accepts them', async (rows, slots, reason) => {
  const { run, write } = folder();
  let calls = 0;
  const url = await serve((_, response) => response.end(`{"score":${++calls}}`));
  write('in.csv', numbers(rows));
  const words = ['http', '--input', 'in.csv', '--slots', `${slots}`, `${url}{row.n}`, 'result.score=scroe'];
  const paused = await run(words);
  expect([paused.exit, paused.stderr]).toEqual([7, expect.stringContaining(reason)]);
  expect(paused.stderr).not.toContain('Verified');
  expect([(await run(words)).exit, calls]).toEqual([0, rows]);
});

test.each([3, 40])('the command with the corrected path gives the answers of all %i rows', async (rows) => {
  const { run, write } = folder();
  const url = await serve((_, response) => response.end('{"score":7}'));
  write('in.csv', numbers(rows));
  const words = ['http', '--input', 'in.csv', `${url}{row.n}`];
  expect((await run([...words, 'result.score=scroe'])).exit).toBe(7);
  const { exit, stdout, stderr } = await run([...words, 'result.score=score']);
  expect([exit, stdout], stderr).toEqual([0, numbers(rows).replace(/\d$/gm, '$&,7').replace('n', 'n,score')]);
});

test('answers whose path has the value null pause nothing', async () => {
  const { run, write } = folder();
  const url = await serve((_, response) => response.end('{"score":null}'));
  write('in.csv', numbers(2 * FIRST_ANSWERS));
  expect((await run(['http', '--input', 'in.csv', `${url}{row.n}`, 'result.a=score'])).exit).toBe(0);
});

test('a field that only some answers have pauses nothing', async () => {
  const { run, write } = folder();
  const url = await serve(({ url }, response) => response.end(url === '/5' ? '{"score":1}' : '{}'));
  write('in.csv', numbers(40));
  const { exit, stderr } = await run(['http', '--input', 'in.csv', '--slots', '1', `${url}{row.n}`, 'result.a=score']);
  expect([exit, lastLine(stderr)]).toEqual([0, expect.stringContaining('39 without an answer')]);
});

test('a 202 without the collected fields and a field with invalid bytes fail their rows', async () => {
  const { run, write } = folder();
  const answers = [
    [202, Buffer.from('{}')],
    [200, Buffer.from('{"a":"caf\xe9"}', 'latin1')],
    [202, Buffer.from('{"a":"queued"}')],
    [200, Buffer.from('{"a":"ok","b":"caf\xe9"}', 'latin1')],
    [200, Buffer.from('{"a":"\uFFFD"}')],
  ] as const;
  const url = await serve(({ url = '' }, response) => {
    const [status, body] = answers[Number(url.slice(1))]!;
    response.writeHead(status).end(body);
  });
  write('in.csv', numbers(answers.length));
  const words = ['http', '--input', 'in.csv', `${url}{row.n}`, 'result.a=a'];
  const { exit, stdout, stderr } = await run(words);
  expect([exit, stdout]).toEqual([3, expect.stringMatching(/^n,a\n2,queued\n3,ok\n4,.+\n$/)]);
  expect(stderr).toContain('its outcome is still open');
  expect(stderr).toContain('bytes that are not text');
  expect((await run([...words, 'status.2xx=done', '--again'])).exit).toBe(0);
});

test.each([
  ['body.to={n}', 'write {row.n} for the column', ['body.to={n}', 'allowBraces=["{n}"]']],
  ['body={n}', 'write {row.n} for the column', ['body=query{n}']],
  ['headers.Idempotency-Key={job}', 'is the same in all calls', ['headers.Idempotency-Key={job}/{row.n}']],
  ['headers.Idempotency-Key={job}', 'is the same in all calls', ['headers.Idempotency-Key={job}', 'chunk=2']],
])('%s is refused before a request is sent: %s. %j is not', async (wrong, message, right) => {
  const { run, write } = folder();
  let calls = 0;
  const url = await serve((_, response) => response.end(String(++calls)));
  write('in.csv', numbers(2));
  const words = ['http', '--input', 'in.csv', url, 'method=POST'];
  const refused = await run([...words, wrong]);
  expect([refused.stderr, calls]).toEqual([expect.stringContaining(message), 0]);
  expect((await run([...words, ...right])).exit).toBe(0);
});

test('a local run does not warn of a password', async () => {
  const { exit, stderr } = await folder().run(['env.DB_PASSWORD=hunter2', '--', 'echo', '{}'], 'a\n');
  expect([exit, stderr]).toEqual([0, expect.not.stringContaining('warning')]);
});

test('a function that returns several rows for some points does not hide those without any', async () => {
  const { run, write } = folder();
  const answers = '[[{ ...row, tag: "a" }, { tag: null }, { tag: "c" }], [], null, { tag: "d" }]';
  write('tags.mjs', `export default (row) => ${answers}[row.id];`);
  write('in.csv', 'id,note\n0,\n1,\n2,\n3,x\n');
  const { exit, stderr } = await run(['./tags.mjs', '--input', 'in.csv']);
  expect(lastLine(stderr)).toMatch(/^Verified: 4 of 4 \w+ done, 2 without an answer, "tag" empty in 1, none ran twice/);
  expect(exit).toBe(0);
});

test('programs that print nothing are counted if others print', async () => {
  const { stdout, stderr } = await folder().run(['--all-rows', '--', 'test {} = b || printf {}'], 'a\nb\nc\n');
  expect(stdout).toBe('line,stdout,error\na,a,\nb,,\nc,c,\n');
  expect(lastLine(stderr)).toMatch(/^Verified: 3 of 3 \w+ done, 1 without an answer, none ran twice/);
});

test('--all-rows keeps the types and the spelling of values', async () => {
  const { run, write } = folder();
  write('same.mjs', 'export default (row) => row;');
  write('in.jsonl', '{"v":5,"o":{"x":1.0}}\n{"v":"a","o":{}}\n');
  const { stdout } = await run(['./same.mjs', '--input', 'in.jsonl', '-o', 'jsonl', '--all-rows']);
  expect(stdout).toBe('{"v":5,"o":{"x":1.0},"error":null}\n{"v":"a","o":{},"error":null}\n');
});

test('an empty list says that it was empty', async () => {
  const { exit, stderr } = await folder().run(['--', 'echo', '{}']);
  expect([exit, lastLine(stderr)]).toEqual([0, expect.stringContaining('the input was empty: stdin has no rows')]);
});

test('the answers of one task keep their types beside each other', async () => {
  const { run, write } = folder();
  write('kinds.mjs', 'export default () => [{ v: 5 }, { v: "5" }];');
  const { stdout } = await run(['./kinds.mjs', '--start', '0', '--end', '1', '-o', 'jsonl']);
  expect(stdout).toMatch(/"v":5\}\n.*"v":"5"\}\n$/);
});
