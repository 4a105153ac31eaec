/** Three nodes of etcd on this machine, as a peer of three nodes of Polaris. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { join } from 'node:path';
import { takePorts } from '../../chaos/ports.ts';
import { programVersion } from './versions.ts';

const NODES = 3;
const READY_MS = 30_000;

export async function etcdMissing(): Promise<string | null> {
  return programVersion('etcd') === null ? 'etcd is not installed' : null;
}

export interface Etcd {
  /** The leader's URL. */
  readonly url: string;
  readonly stop: () => Promise<void>;
}

export async function startEtcd(dir: string): Promise<Etcd> {
  const ports = await takePorts(2 * NODES);
  const nodes = Array.from({ length: NODES }, (_, at) => ({
    name: `e${at + 1}`,
    client: `http://127.0.0.1:${ports[2 * at]}`,
    peer: `http://127.0.0.1:${ports[2 * at + 1]}`,
  }));
  const cluster = nodes.map(({ name, peer }) => `${name}=${peer}`).join(',');
  const children = nodes.map(({ name, client, peer }) => {
    const place = ['--name', name, '--data-dir', join(dir, name), '--initial-cluster', cluster];
    const clients = ['--listen-client-urls', client, '--advertise-client-urls', client];
    const peers = ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer];
    return spawn('etcd', [...place, ...clients, ...peers, '--log-level', 'error'], { stdio: 'ignore' });
  });
  const url = await leaderOf(nodes.map(({ client }) => client));
  return { url, stop: async () => void (await Promise.all(children.map(end))) };
}

async function end(child: ChildProcess): Promise<void> {
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
}

async function leaderOf(urls: readonly string[]): Promise<string> {
  const deadline = Date.now() + READY_MS;
  while (Date.now() < deadline) {
    for (const url of urls) {
      const status = await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' })
        .then((response) => response.json() as Promise<{ header?: { member_id?: string }; leader?: string }>)
        .catch(() => null);
      if (status?.leader !== undefined && status.leader === status.header?.member_id) return url;
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error('etcd has no leader');
}

export interface EtcdClient {
  /** Puts a value under a key, as the client for Go does: gRPC over one connection. */
  readonly put: (key: string, value: string) => Promise<void>;
  readonly close: () => void;
}

const GRPC_HEADERS = {
  ':method': 'POST',
  ':path': '/etcdserverpb.KV/Put',
  'content-type': 'application/grpc',
  te: 'trailers',
};

export async function etcdClient(url: string): Promise<EtcdClient> {
  const session = connect(url);
  await once(session, 'connect');
  return {
    put: (key, value) =>
      new Promise((resolve, reject) => {
        const stream = session.request(GRPC_HEADERS);
        stream.on('error', reject);
        stream.on('trailers', (trailers) => {
          if (trailers['grpc-status'] === '0') resolve();
          else reject(new Error(`etcd answered ${trailers['grpc-status']}: ${trailers['grpc-message']}`));
        });
        stream.resume();
        stream.end(putRequest(key, value));
      }),
    close: () => session.destroy(),
  };
}

/** PutRequest { key = 1, value = 2 } of fewer than 128 bytes each, as one message of gRPC. */
function putRequest(key: string, value: string): Buffer {
  const message = Buffer.concat([field(1, key), field(2, value)]);
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

function field(tag: number, text: string): Buffer {
  const bytes = Buffer.from(text);
  return Buffer.concat([Buffer.from([(tag << 3) | 2, bytes.length]), bytes]);
}
