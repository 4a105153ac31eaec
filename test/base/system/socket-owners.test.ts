/** The account at the other end of a connection: in tables that the tests write, and in those of the kernel. */
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { SocketOwners } from '../../../src/base/system/socket-owners.ts';
import { needs } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';

const ENDS = { localAddress: '127.0.0.1', localPort: 7070, remoteAddress: '127.0.0.1', remotePort: 40_000 };
const [NODE, CLIENT] = ['0100007F:1B9E', '0100007F:9C40'];
const MAPPED = '0000000000000000FFFF0000';

function row(from: string, to: string, uid: number, state = '01', inode = 4711): string {
  return `   7: ${from} ${to} ${state} 00000000:00000000 00:00000000 00000000 ${String(uid).padStart(5)}        0 ${inode} 1 0\n`;
}

function ownersOf(files: Readonly<Record<string, string>>): SocketOwners {
  const proc = testDirectory();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(proc, name)), { recursive: true });
    writeFileSync(join(proc, name), text);
  }
  return new SocketOwners(proc);
}

test.each([
  ['an established socket has its uid', row(NODE, CLIENT, 0) + row(CLIENT, NODE, 1000), 1000],
  ['a socket of root has uid 0', row(CLIENT, NODE, 0), 0],
  ['a closed socket is not one of root', row(CLIENT, NODE, 0, '05', 0), null],
  ['a socket that no process holds has no owner', row(CLIENT, NODE, 0, '01', 0), null],
  ['a half-closed socket has no owner', row(CLIENT, NODE, 1000, '05'), null],
  ["the node's own end does not count", row(NODE, CLIENT, 1000), null],
  ['the same port of another address does not count', row('0200007F:9C40', NODE, 1000), null],
  ['a connection to another address does not count', row(CLIENT, '0200007F:1B9E', 1000), null],
  ['a connection to another port does not count', row(CLIENT, '0100007F:1B9F', 1000), null],
])('%s', async (_, table, uid) => {
  expect(await ownersOf({ 'net/tcp': table }).ownerOf(ENDS)).toBe(uid);
});

test('a connection has no owner if the tables cannot be read, or if it has been reset', async () => {
  expect(await ownersOf({}).ownerOf(ENDS)).toBeNull();
  const owners = ownersOf({ 'net/tcp': row(CLIENT, NODE, 0) });
  expect(await owners.ownerOf({ ...ENDS, remoteAddress: undefined })).toBeNull();
});

test('either end of an IPv4 connection may be an IPv6 socket', async () => {
  expect(await ownersOf({ 'net/tcp6': row(MAPPED + CLIENT, MAPPED + NODE, 1000) }).ownerOf(ENDS)).toBe(1000);
  const mapped = { ...ENDS, localAddress: '::ffff:127.0.0.1', remoteAddress: '::ffff:127.0.0.1' };
  expect(await ownersOf({ 'net/tcp': row(CLIENT, NODE, 1000) }).ownerOf(mapped)).toBe(1000);
});

test('the event loop turns during the scan of a large table', async () => {
  const owners = ownersOf({ 'net/tcp': row(NODE, NODE, 0, '06', 0).repeat(200_000) + row(CLIENT, NODE, 1000) });
  let turnCount = 0;
  const count = (): void => {
    turnCount += 1;
    next = setImmediate(count);
  };
  let next = setImmediate(count);
  expect(await owners.ownerOf(ENDS)).toBe(1000);
  clearImmediate(next);
  expect(turnCount).toBeGreaterThan(3);
});

describe('the tables tell accounts apart', () => {
  const listener = (uid: number) => ({ 'net/tcp': row(NODE, '00000000:0000', uid, '0A') });

  test("only if they show the node's listener with its uid", () => {
    expect(ownersOf(listener(1000)).canTell(1000, 7070)).toBe(true);
    expect(ownersOf(listener(0)).canTell(1000, 7070)).toBe(false);
    expect(ownersOf({ 'net/tcp': '' }).canTell(1000, 7070)).toBe(false);
    expect(ownersOf({}).canTell(1000, 7070)).toBe(false);
  });

  test('for `nobody` only outside of a user namespace, where unmapped accounts have its uid', () => {
    const canTell = (map: string) => ownersOf({ ...listener(65_534), 'self/uid_map': map }).canTell(65_534, 7070);
    expect(canTell('         0          0 4294967295\n')).toBe(true);
    expect(canTell('     65534       1000          1\n')).toBe(false);
  });
});

async function expectOwnAccount(listenHost: string, host: string): Promise<void> {
  const accepted: Socket[] = [];
  const server = createServer((socket) => accepted.push(socket));
  await once(server.listen(0, listenHost), 'listening');
  const { port } = server.address() as AddressInfo;
  const clients = Array.from({ length: 50 }, () => connect({ host, port }));
  onTestFinished(() => {
    for (const socket of [...clients, ...accepted]) socket.destroy();
    server.close();
  });
  await expect.poll(() => accepted.length).toBe(clients.length);
  const owners = new SocketOwners();
  const uid = process.geteuid?.() ?? 0;
  expect(owners.canTell(uid, port)).toBe(true);
  expect(new Set(await Promise.all(accepted.map((socket) => owners.ownerOf(socket))))).toEqual(new Set([uid]));
}

test('the kernel shows the account of many connections at once', needs('/proc'), () =>
  expectOwnAccount('127.0.0.1', '127.0.0.1'),
);

test('it does so for IPv6, and for mapped addresses', needs('/proc', '::1'), async () => {
  await expectOwnAccount('::1', '::1');
  await expectOwnAccount('127.0.0.1', '::ffff:127.0.0.1');
  await expectOwnAccount('::ffff:127.0.0.1', '127.0.0.1');
});
