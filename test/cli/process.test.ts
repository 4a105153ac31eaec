// @module-tag process
/**
 * The program as a process: its streams, its exit code, and that it ends when its work is done.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { FakeNode, ID_1, listen, serverOf } from '../http/fake-node.ts';
import { NO_CLOUD } from '../support/no-cloud.ts';

const node = new FakeNode();
const app = serverOf(node);
let url: string;
beforeAll(async () => {
  url = `http://${await listen(app)}`;
});
afterAll(() => app.close());

/** Starts a node on a free port and resolves once it has logged its address. */
async function startNode(dataDir: string) {
  const args = [PROGRAM, 'node', '--listen', '127.0.0.1:0', '--data-dir', dataDir];
  const child = spawn(process.execPath, args, {
    stdio: ['ignore', 'pipe', 'pipe'] as const,
    env: { PATH: process.env['PATH'] ?? '', ...NO_CLOUD },
  });
  let log = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (chunk) => {
      log += chunk;
    });
  }
  const logged = (pattern: RegExp) => expect.poll(() => log).toMatch(pattern);
  await logged(/"listening"/);
  const port = Number(/"address":"127\.0\.0\.1:(\d+)"/.exec(log)?.[1]);
  return { child, port, logged, exit: once(child, 'exit') };
}

async function polaris(...args: readonly string[]) {
  const child = spawn(process.execPath, [PROGRAM, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'] as const,
    env: { PATH: process.env['PATH'] ?? '', ...NO_CLOUD, POLARIS_URL: url },
  });
  const [stdout, stderr, [exit]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
  return { stdout, stderr, exit };
}

test('a submit prints only the id, and nothing on stderr', async () => {
  const args = ['job', 'submit', 'mail', '--start', '0', '--end', '9', '--id', ID_1];
  expect(await polaris(...args)).toEqual({ exit: 0, stdout: `${ID_1}\n`, stderr: '' });
  expect(node.pen.table.job(ID_1)?.spec.end).toBe(9);
});

test('an error of the server has its code on stderr and its exit code', async () => {
  const { exit, stdout, stderr } = await polaris('job', 'submit', 'nope', '--start', '0', '--end', '9');
  expect([exit, stdout]).toEqual([2, '']);
  expect(stderr).toMatch(/^polaris: UNKNOWN_JOB_TYPE: .*"nope"; the leader itself has mail\n {2}.*polaris job types/);
});

test('a node whose port is in use reports CANNOT_LISTEN', async () => {
  const address = url.replace('http://', '');
  const dataDir = mkdtempSync(join(tmpdir(), 'polaris-cli-'));
  try {
    const { exit, stderr } = await polaris('node', '--listen', address, '--data-dir', dataDir);
    expect(stderr).toMatch(`polaris: CANNOT_LISTEN: ${address}: listen EADDRINUSE`);
    expect(exit).toBe(1);
  } finally {
    rmSync(dataDir, { recursive: true });
  }
});

describe('a node that gets a signal', () => {
  let dataDir: string;
  beforeEach(() => {
    dataDir = mkdtempSync(join(tmpdir(), 'polaris-cli-'));
  });
  afterEach(() => rmSync(dataDir, { recursive: true }));

  test('shuts down gracefully at the first signal', async () => {
    const { child, exit } = await startNode(dataDir);
    child.kill('SIGTERM');
    expect(await exit).toEqual([0, null]);
  });

  test('ends immediately at the second signal', async () => {
    const { child, port, logged, exit } = await startNode(dataDir);
    // An incomplete request, for which the server waits before it closes.
    const socket = connect(port, '127.0.0.1');
    await once(socket, 'connect');
    socket.on('error', () => socket.destroy());
    const head = ['POST /v1/jobs HTTP/1.1', 'Host: localhost', 'Content-Type: application/json', 'Content-Length: 9'];
    socket.write(`${[...head, 'Expect: 100-continue'].join('\r\n')}\r\n\r\n{`);
    // The server has received the headers.
    expect(String((await once(socket, 'data'))[0])).toMatch('100 Continue');
    child.kill('SIGTERM');
    await logged(/"stopping"/);
    child.kill('SIGINT');
    expect(await exit).toEqual([1, null]);
    socket.destroy();
  });
});
