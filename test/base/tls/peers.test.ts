// @module-tag process
/**
 * Connections between nodes with TLS: who is accepted, and what both sides log when one is not.
 */
import { once } from 'node:events';
import { copyFileSync, writeFileSync } from 'node:fs';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { must } from '../../../src/base/assert.ts';
import type { CredentialFiles } from '../../../src/base/tls/credentials.ts';
import { decodeFrame, type Frame } from '../../../src/protocol/wire/frames.ts';
import { Certificates } from './certificates.ts';
import { startNode, type TlsNode } from './tls-node.ts';

let certificates: Certificates;
/** A CA with the same name and another key. */
let strangers: Certificates;
beforeAll(() => {
  certificates = new Certificates();
  strangers = new Certificates();
  for (const name of ['n1', 'n2', 'late']) certificates.make(name);
  certificates.expire('late');
  certificates.make('elsewhere', 'serverAuth,clientAuth', 'DNS:node1.example.com');
  certificates.make('alice', 'clientAuth');
  certificates.make('web', 'serverAuth');
  certificates.make('renewed', 'serverAuth,clientAuth', 'DNS:node1.example.com');
  certificates.make('overlapping', 'serverAuth,clientAuth', 'DNS:node1.example.com,DNS:node2.example.com');
  certificates.make('nameless', 'serverAuth,clientAuth', '');
  strangers.make('elsewhere', 'serverAuth,clientAuth', 'DNS:node1.example.com');
  strangers.make('n2');
  writeFileSync(certificates.path('secret'), `${'a'.repeat(32)}\n`);
  writeFileSync(certificates.path('other-secret'), `${'b'.repeat(32)}\n`);
});
afterAll(() => {
  certificates.remove();
  strangers.remove();
});

function files(name: string, more: Partial<CredentialFiles> = {}, from = certificates): CredentialFiles {
  return {
    cert: from.path(`${name}.crt`),
    key: from.path(`${name}.key`),
    ca: from.path('ca.crt'),
    secret: null,
    ...more,
  };
}

async function connected(one: TlsNode, other: TlsNode): Promise<void> {
  one.peers.dial(other.address);
  await Promise.all([
    one.log.line('peer-connected', other.address, 'dialled'),
    other.log.line('peer-connected', one.address, 'accepted'),
  ]);
}

/** Waits until both sides have logged why they are not connected. */
async function refused(from: TlsNode, to: TlsNode, reason: string): Promise<void> {
  from.peers.dial(to.address);
  await Promise.all([from.log.line('peer-refused-us', reason), to.log.line('peer-not-trusted', reason)]);
  expect(from.log.has('peer-connected')).toBe(false);
}

describe('by certificate', () => {
  test('nodes of one CA connect', async () => {
    await connected(await startNode('n1', files('n1')), await startNode('n2', files('n2')));
  });

  test('an expired certificate is refused in both directions', async () => {
    const n1 = await startNode('n1', files('n1'));
    const late = await startNode('n2', files('late'));
    await refused(late, n1, 'its certificate has expired');
    n1.peers.dial(late.address);
    await n1.log.line('peer-not-trusted', late.address, 'its certificate has expired');
  });

  test('a node of another CA is refused in both directions', async () => {
    const n1 = await startNode('n1', files('n1'));
    const stranger = await startNode('n2', files('n2', { ca: certificates.path('ca.crt') }, strangers));
    await refused(stranger, n1, 'unknown CA');
    n1.peers.dial(stranger.address);
    await n1.log.line('peer-not-trusted', stranger.address, 'unknown CA');
  });

  test('a certificate for another host is named by the side that connects', async () => {
    const n1 = await startNode('n1', files('n1'));
    const elsewhere = await startNode('n2', files('elsewhere'));
    n1.peers.dial(elsewhere.address);
    await n1.log.line('peer-not-trusted', 'its certificate is for DNS:node1.example.com, and not for 127.0.0.1');
  });

  test('nodes that share a certificate connect at an address that it lacks, also while it is renewed', async () => {
    const n1 = await startNode('n1', files('elsewhere'));
    await connected(n1, await startNode('w1', files('elsewhere')));
    await connected(n1, await startNode('w2', files('renewed')));
  });

  test('a certificate is not shared if it has further names, none, or another CA', async () => {
    const n1 = await startNode('n1', files('elsewhere'));
    const overlapping = await startNode('n2', files('overlapping'));
    n1.peers.dial(overlapping.address);
    await n1.log.line('peer-not-trusted', overlapping.address, 'and not for 127.0.0.1');
    const stranger = await startNode('n3', files('elsewhere', {}, strangers));
    n1.peers.dial(stranger.address);
    await n1.log.line('peer-not-trusted', stranger.address, 'unknown CA');
    const nameless = await startNode('n4', files('nameless'));
    nameless.peers.dial((await startNode('n5', files('nameless'))).address);
    await nameless.log.line('peer-not-trusted', 'its certificate is for no host');
  });

  test('the certificate of a client is not that of a node', async () => {
    const n1 = await startNode('n1', files('n1'));
    // Another node would not start with it.
    await expect(startNode('n2', files('alice'))).rejects.toThrow(/extended key usages serverAuth and clientAuth/);
    const alice = await startNode('n2', files('alice', { secret: certificates.path('secret') }));
    await refused(alice, n1, 'its certificate is one of a client');
  });
});

/** The first frame that a node sends to a client without a certificate, and the session that the client may resume. */
async function firstFrame(
  node: TlsNode,
  resumed?: Buffer,
): Promise<{ readonly frame: Frame; readonly session: Buffer }> {
  const options = { ca: certificates.text('ca.crt'), ...(resumed === undefined ? {} : { session: resumed }) };
  const webSocket = new WebSocket(`wss://${node.address}/raft`, options);
  const upgraded = once(webSocket, 'upgrade');
  const [data] = (await once(webSocket, 'message')) as [Buffer];
  const [{ socket }] = (await upgraded) as [{ socket: TLSSocket }];
  const session = must(socket.getSession(), 'the node has sent a ticket');
  expect(socket.isSessionReused()).toBe(resumed !== undefined);
  webSocket.terminate();
  return { frame: decodeFrame(data, null), session };
}

test('a client without a certificate is told so, and nothing else, also when it resumes its session', async () => {
  const n1 = await startNode('n1', files('n1'));
  const { frame, session } = await firstFrame(n1);
  expect(frame).toMatchObject({ kind: 'refusal', refusal: { detail: expect.stringContaining('sent no certificate') } });
  const again = await firstFrame(n1, session);
  expect(again.frame).toMatchObject({ kind: 'refusal', refusal: { detail: expect.stringContaining('resumed') } });
});

describe('by secret', () => {
  const secret = () => ({ secret: certificates.path('secret') });

  test('nodes that know it connect, with the certificates of any server', async () => {
    await connected(await startNode('n1', files('web', secret())), await startNode('n2', files('web', secret())));
  });

  test('another secret is refused, and so is none', async () => {
    const n1 = await startNode('n1', files('n1', secret()));
    const other = await startNode('n2', files('n2', { secret: certificates.path('other-secret') }));
    await refused(other, n1, 'its cluster secret is another one');
    await refused(await startNode('n3', files('n2')), n1, 'it has not proven that it knows the secret');
  });
});

describe('a node without TLS', () => {
  test('is refused, and refuses', async () => {
    const n1 = await startNode('n1', files('n1'));
    const plain = await startNode('n2', null);
    await refused(plain, n1, 'it connected without TLS');
    n1.peers.dial(plain.address);
    await n1.log.line('peer-not-trusted', plain.address, 'it speaks plain HTTP, without TLS');
  });

  test('connects in both directions while TLS is optional', async () => {
    const plain = await startNode('n1', null);
    await connected(plain, await startNode('n2', files('n1'), true));
    const n3 = await startNode('n3', files('n1'), true);
    await connected(n3, plain);
    // What would be refused later is logged now.
    await n3.log.line('peer-not-trusted', plain.address, '"refused":false');
  });

  test('with optional TLS, nodes use it with each other and with those that require it', async () => {
    const optional = await startNode('n1', files('n1'), true);
    const strict = await startNode('n2', files('n2'));
    await connected(optional, strict);
    await connected(strict, optional);
    expect(optional.log.has('peer-not-trusted')).toBe(false);
  });
});

test('new certificates are used for new connections, and broken ones not at all', async () => {
  const copy = (name: string) => {
    for (const ending of ['crt', 'key'])
      copyFileSync(certificates.path(`${name}.${ending}`), certificates.path(`own.${ending}`));
  };
  copy('late');
  const own = await startNode('n1', files('own'));
  const n2 = await startNode('n2', files('n2'));
  const n3 = await startNode('n3', files('n2'));
  await refused(own, n2, 'its certificate has expired');
  copy('n1');
  await own.credentials?.check();
  await own.log.line('certificate-expires');
  await connected(own, n3);
  copyFileSync(certificates.path('n2.key'), certificates.path('own.key'));
  await own.credentials?.check();
  await own.log.line('certificates-refused', 'key values mismatch');
  await connected(await startNode('n4', files('n2')), own);
  expect(own.log.has('peer-disconnected')).toBe(false);
});
