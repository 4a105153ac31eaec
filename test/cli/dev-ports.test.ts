/**
 * Ports of `polaris dev`: different, free, and stored in the data directory.
 */
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { nodeArguments } from '../../src/cli/node/dev-node.ts';
import { choosePorts } from '../../src/cli/node/dev-ports.ts';
import { testDirectory } from '../support/test-directory.ts';

/** Not where `polaris dev` looks: one may be starting beside this test. */
const FIRST_PORT = 17_070;

test('ports are different and free', async () => {
  const ports = await choosePorts(testDirectory(), 5, FIRST_PORT);
  expect(new Set(ports).size).toBe(5);
  const servers = await Promise.all(
    ports.map(
      (port) =>
        new Promise<ReturnType<typeof createServer>>((resolve, reject) => {
          const server = createServer().once('error', reject);
          server.listen(port, '127.0.0.1', () => resolve(server));
        }),
    ),
  );
  // While they are in use, others are chosen, outside of the range that the system assigns.
  const others = await choosePorts(testDirectory(), 2, FIRST_PORT);
  expect(others.filter((port) => ports.includes(port))).toEqual([]);
  expect(Math.max(...ports, ...others)).toBeLessThan(32_768);
  for (const server of servers) server.close();
});

test('an existing directory keeps its ports and its number of nodes', async () => {
  const kept = testDirectory();
  const ports = await choosePorts(kept, 3, FIRST_PORT);
  expect(await choosePorts(kept, 3, FIRST_PORT)).toEqual(ports);
  await expect(choosePorts(kept, 5, FIRST_PORT)).rejects.toMatchObject({
    code: 'USAGE',
    detail: expect.stringContaining('3'),
  });
});

test.each(['{', '{}', '{"ports":["x"]}'])('a damaged record %s is rejected', async (text) => {
  const kept = testDirectory();
  writeFileSync(join(kept, 'dev.json'), text);
  await expect(choosePorts(kept, 3, FIRST_PORT)).rejects.toMatchObject({ code: 'USAGE' });
});

test('each node gets all ports and its own directory', () => {
  expect(nodeArguments({ index: 1, ports: [7, 8], directory: '/d' })).toEqual([
    '--id',
    'n2',
    '--listen',
    '127.0.0.1:8',
    '--peers',
    'n1=127.0.0.1:7,n2=127.0.0.1:8',
    '--data-dir',
    '/d/n2',
  ]);
});
