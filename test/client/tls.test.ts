// @module-tag process
/**
 * The SDK with `https://` URLs, as those of a proxy that ends TLS: what it trusts, what it sends, and what it says when
 * a certificate is wrong.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { runner } from '../../src/client/runner/runner.ts';
import type { TlsOptions } from '../../src/client/transport/endpoint.ts';
import { Certificates } from '../base/tls/certificates.ts';
import { FakeNode, serverOf } from '../http/fake-node.ts';

let certificates: Certificates;
let ca: string;
beforeAll(() => {
  certificates = new Certificates();
  ca = certificates.text('ca.crt');
  certificates.make('n1');
  certificates.make('elsewhere', 'serverAuth,clientAuth', 'DNS:node1.example.com');
  certificates.make('late');
  certificates.expire('late');
  certificates.make('alice', 'clientAuth');
});
afterAll(() => certificates.remove());

/** The names of the client certificates that have arrived are added to `seen`. */
async function proxy(name: string, seen: string[] = []): Promise<string> {
  const app = serverOf(new FakeNode());
  await app.ready();
  const server: Server = createServer({ ...certificates.pair(name), ca, requestCert: true, rejectUnauthorized: false });
  server.on('request', (request, response) => {
    seen.push(String((request.socket as TLSSocket).getPeerCertificate().subject?.CN ?? 'none'));
    app.server.emit('request', request, response);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(async () => {
    server.close();
    server.closeAllConnections();
    await app.close();
  });
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** What a single request says. */
async function failure(url: string, tls?: TlsOptions): Promise<string> {
  const { ready, nodes } = await new PolarisClient({ urls: [url], tls }).healthCheck();
  return `${ready}: ${nodes[0]?.detail}`;
}

test('the CA of the options is trusted, and the certificate of the client is sent', async () => {
  const seen: string[] = [];
  const urls = [await proxy('n1', seen)];
  expect((await new PolarisClient({ urls, tls: { ca } }).node()).id).toBe('n1');
  expect((await new PolarisClient({ urls, tls: { ca, ...certificates.pair('alice') } }).node()).id).toBe('n1');
  expect(seen).toEqual(['none', 'alice']);
});

test('a runner takes the same options', async () => {
  const options = { urls: [await proxy('n1')], worker: 'w', types: {}, log: () => {} };
  const thrown = await runner({ ...options, tls: { ca } }).catch((error: unknown) => error);
  // The node has read the claim and found no job type in it.
  expect(thrown).toMatchObject({ code: 'BAD_REQUEST' });
});

test('an unknown CA, a wrong name and an expired certificate are named', async () => {
  const url = await proxy('n1');
  expect(await failure(url)).toMatch(/^false: .* its certificate was signed by an unknown CA/);
  expect(await failure(await proxy('late'), { ca })).toContain('its certificate has expired');
  expect(await failure(await proxy('elsewhere'), { ca })).toContain(
    'its certificate is for DNS:node1.example.com, and not for 127.0.0.1',
  );
});

test('https with a node that has no TLS is named', async () => {
  const app = serverOf(new FakeNode());
  await app.listen({ host: '127.0.0.1', port: 0 });
  onTestFinished(() => app.close());
  const { port } = app.server.address() as AddressInfo;
  expect(await failure(`https://127.0.0.1:${port}`)).toContain('it speaks plain HTTP, without TLS');
});
