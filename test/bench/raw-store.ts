/**
 * The least that moving data between machines takes: TCP and a synced file, in a plain process. The peer of the rows
 * about datasets and blobs.
 *
 *   raw-store.ts send FILE             sends the file to each connection
 *   raw-store.ts store FILE [PORT]     stores each connection in a new file FILE.N, and passes it on to the store
 *                                      at PORT meanwhile; answers once all copies are synced
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type FileHandle, open } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { MIB } from '../../src/base/units.ts';

const SELF = fileURLToPath(import.meta.url);

export interface RawStore {
  readonly port: number;
  readonly child: ChildProcess;
}

export async function startRaw(...args: string[]): Promise<RawStore> {
  const child = spawn(process.execPath, ['--import', 'tsx', SELF, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [line] = (await once(child.stdout, 'data')) as [Buffer];
  return { port: Number(line.toString()), child };
}

export async function stopRaw({ child }: RawStore): Promise<void> {
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
}

/** Writes the bytes to a new file and syncs it. */
export async function storeBytes(path: string, source: AsyncIterable<Uint8Array>): Promise<void> {
  const file = await open(path, 'w');
  try {
    for await (const chunk of source) await file.write(chunk);
    await file.datasync();
  } finally {
    await file.close();
  }
}

async function sendFile(path: string, socket: Socket): Promise<void> {
  const file = await open(path);
  const buffer = Buffer.allocUnsafeSlow(MIB);
  for (let read = await readInto(file, buffer); read > 0; read = await readInto(file, buffer)) {
    await new Promise((resolve) => socket.write(buffer.subarray(0, read), resolve));
  }
  await file.close();
  socket.end();
}

async function readInto(file: FileHandle, buffer: Buffer): Promise<number> {
  return (await file.read(buffer, 0, buffer.length)).bytesRead;
}

async function takeFile(path: string, socket: Socket, next: number): Promise<void> {
  const other = next === 0 ? null : connect({ port: next, host: '127.0.0.1', allowHalfOpen: true });
  async function* passedOn(): AsyncGenerator<Uint8Array> {
    // The answer follows, so the end of the file must not close the connection.
    for await (const chunk of socket.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      if (other?.write(chunk) === false) await once(other, 'drain');
      yield chunk;
    }
    other?.end();
  }
  const copied = other === null ? null : once(other, 'data');
  await storeBytes(path, passedOn());
  await copied;
  socket.end('stored');
}

async function main([action, path = '', next = '0']: readonly string[]): Promise<void> {
  // Earlier versions are kept, as on a node, so that both sides write to new pages of the page cache.
  let versions = 0;
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    void (action === 'send' ? sendFile(path, socket) : takeFile(`${path}.${versions++}`, socket, Number(next)));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  process.stdout.write(String((server.address() as AddressInfo).port));
}

if (process.argv[1] === SELF) await main(process.argv.slice(2));
