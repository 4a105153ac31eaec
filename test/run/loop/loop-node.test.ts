/**
 * The order in which a LoopNode opens and closes runs. The test decides when a run has closed, and each call ends at
 * once.
 */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import type { NodeMessage, OpenCall } from '../../../src/client/loop/protocol.ts';
import { LoopNode } from '../../../src/run/loop/loop-node.ts';
import type { RunHost } from '../../../src/run/model/host.ts';

const locked = new Set<string>();
const finishClosing = new Map<string, () => void>();

vi.mock('../../../src/run/loop/loop-run.ts', () => ({
  runKeyOf: ({ title }: OpenCall) => title,
  LoopRun: class {
    ready = Promise.resolve();
    close = async () => {};

    constructor(_host: unknown, _folder: unknown, { title }: OpenCall) {
      if (locked.has(title)) {
        this.ready = Promise.reject(new PolarisError('ALREADY_RUNNING', 'locked'));
        return;
      }
      locked.add(title);
      this.close = async () => {
        await new Promise<void>((resolve) => finishClosing.set(title, resolve));
        locked.delete(title);
      };
    }
  },
}));
vi.mock('../../../src/run/loop/named-files.ts', () => ({ NamedFiles: class {} }));
vi.mock('../../../src/run/loop/accept-record.ts', () => ({ NeedsChoice: class {} }));
vi.mock('../../../src/run/loop/find-record.ts', () => ({
  findRecord: async () => ({ record: {}, journal: { close() {} } }),
}));
vi.mock('../../../src/run/loop/loop-call.ts', () => ({
  gapOf: () => 0,
  LoopCall: class {
    serve = async () => false;
  },
}));

beforeEach(() => {
  vi.useFakeTimers();
  locked.clear();
  finishClosing.clear();
});
afterEach(() => void vi.useRealTimers());

function server() {
  const endings: string[] = [];
  const send = async (message: NodeMessage) =>
    void endings.push(message.type === 'error' ? message.code : message.type);
  const node = new LoopNode({} as RunHost, send);
  let number = 0;
  const call = async (title: string, laterMs: number) => {
    const request = { type: 'open', call: number++, title, name: null, rate: null, program: 'server' };
    await node.receive(request as OpenCall, new Uint8Array());
    await vi.advanceTimersByTimeAsync(laterMs);
  };
  return { endings, call };
}

test('a call gets its run although that becomes idle while another run closes', async () => {
  const { endings, call } = server();
  await call('first', 600);
  await call('second', 600);
  await call('second', 600);
  expect(finishClosing.has('first')).toBe(true);
  for (const finish of finishClosing.values()) {
    finish();
    await vi.advanceTimersByTimeAsync(0);
  }
  expect(endings).toEqual(['closed', 'closed', 'closed']);
});

test('a call waits until its run has closed', async () => {
  const { endings, call } = server();
  await call('first', 1_200);
  await call('first', 1_200);
  expect(endings).toEqual(['closed']);
  finishClosing.get('first')!();
  await vi.advanceTimersByTimeAsync(0);
  expect(endings).toEqual(['closed', 'closed']);
});

test('a run that another process had is tried again by the next call', async () => {
  const { endings, call } = server();
  locked.add('first');
  await call('first', 100);
  locked.delete('first');
  await call('first', 100);
  expect(endings).toEqual(['ALREADY_RUNNING', 'closed']);
});
