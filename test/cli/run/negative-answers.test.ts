// @module-tag process
/** A program or a service that answers "no" for many rows in a row is not broken. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import type { Ended } from '../../run/calls.ts';
import { polarisIn } from '../../run/in-process.ts';
import { testDirectory } from '../../support/test-directory.ts';

function run(words: readonly string[], stdin = ''): Promise<Ended> {
  return polarisIn(testDirectory(), ['run', ...words], { stdin });
}

test('grep prints the matches behind 60 rows without one', async () => {
  const { exit, stdout } = await run(['--', 'echo {} | grep hit'], `hit1\n${'miss\n'.repeat(60)}hit2\n`);
  expect([exit, stdout]).toEqual([3, 'hit1\nhit2\n']);
});

test('an answer that has only an error is done if the result names that field', async () => {
  const server = createServer((_, response) => response.end('{"error":"no match"}')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const url = `url=http://127.0.0.1:${(server.address() as AddressInfo).port}/{point}`;
  const fields = [url, 'method=GET', 'result.city=city', 'result.why=error'];
  const { exit, stdout, stderr } = await run(['http', '--start', '0', '--end', '30', ...fields]);
  expect(exit, stderr).toBe(0);
  expect(stdout.match(/no match/g)).toHaveLength(30);
});
