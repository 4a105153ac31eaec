/**
 * A server on loopback that can go silent. Its thread blocks and its backlog is filled, so that the kernel drops the
 * packets of new connections, as if the machine were gone.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { onTestFinished, vi } from 'vitest';

const SERVER = `
const { parentPort } = require('node:worker_threads');
const server = require('node:http').createServer((_, response) => response.end('{}'));
server.listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => parentPort.postMessage(server.address().port));
parentPort.once('message', () => {
  parentPort.postMessage('blocked');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
});`;

/** More connections than a backlog of 1 holds on any system. */
const FILLERS = 4;

interface SilentNode {
  readonly address: string;
  /** Until this call, the server answers each request with an empty object. */
  silence(): Promise<void>;
}

export async function silentNode(): Promise<SilentNode> {
  const thread = new Worker(SERVER, { eval: true });
  onTestFinished(async () => void (await thread.terminate()));
  const [port] = await once(thread, 'message');
  const silence = async (): Promise<void> => {
    thread.postMessage('block');
    await once(thread, 'message');
    const fillers = Array.from({ length: FILLERS }, () => connect(port, '127.0.0.1').on('error', () => {}));
    onTestFinished(() => {
      for (const filler of fillers) filler.destroy();
    });
    await Promise.race(fillers.map((filler) => once(filler, 'connect')));
  };
  return { address: `127.0.0.1:${port}`, silence };
}

/**
 * Runs a call with a fake `setTimeout`, and polls the sockets between its steps. Fails after `limitMs` of fake time.
 * The timers of `node:timers/promises` stay real. Each step waits for the shortest one, so that it lasts only one step.
 */
export async function inFakeTime<T>(limitMs: number, call: () => Promise<T>): Promise<T> {
  const stepMs = 50;
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  try {
    let isSettled = false;
    const result = call().finally(() => {
      isSettled = true;
    });
    result.catch(() => {});
    for (let elapsedMs = 0; !isSettled; elapsedMs += stepMs) {
      if (elapsedMs > limitMs) throw new Error(`the call still waits after ${limitMs} ms`);
      await sleep(0);
      vi.advanceTimersByTime(stepMs);
    }
    return await result;
  } finally {
    vi.useRealTimers();
  }
}
