/**
 * Downloads into synced files, in a process that does nothing else. In that of the benchmark, the garbage collector
 * would take up to a quarter of the time, and twice as much for HTTP as for TCP.
 *
 *   download.ts FILE      for each line of its input, a URL or a port, stores what is sent there,
 *                         and answers with the milliseconds
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { timed } from './benchmark.ts';
import { stopRaw, storeBytes } from './raw-store.ts';

const SELF = fileURLToPath(import.meta.url);

export interface Downloads {
  /** @param from a URL, or a port that sends the bytes at once @returns milliseconds */
  fetch(from: string | number): Promise<number>;
  close(): Promise<void>;
}

export function startDownloads(path: string): Downloads {
  const child = spawn(process.execPath, ['--import', 'tsx', SELF, path], { stdio: ['pipe', 'pipe', 'inherit'] });
  return { fetch: (from) => fetchWith(child, from), close: () => stopRaw({ port: 0, child }) };
}

async function fetchWith(child: ChildProcess, from: string | number): Promise<number> {
  child.stdin?.write(`${from}\n`);
  const [answer] = (await Promise.race([
    once(child.stdout ?? child, 'data'),
    once(child, 'exit').then(() => ['the process has ended']),
  ])) as [Buffer | string];
  const ms = Number(answer.toString());
  if (Number.isNaN(ms)) throw new Error(`the download has failed: ${answer}`);
  return ms;
}

async function store(from: string, path: string): Promise<void> {
  if (!from.startsWith('http')) return storeBytes(path, connect(Number(from), '127.0.0.1'));
  const [response] = (await once(get(from), 'response')) as [IncomingMessage];
  if (response.statusCode !== 200) throw new Error(`${from} was answered with ${response.statusCode}`);
  return storeBytes(path, response);
}

async function main([path = '']: readonly string[]): Promise<void> {
  for await (const from of createInterface({ input: process.stdin })) {
    process.stdout.write(String(await timed(() => store(from, path))));
  }
}

if (process.argv[1] === SELF) await main(process.argv.slice(2));
