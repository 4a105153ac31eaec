/**
 * A gigabyte of batches from the Clients on three nodes to their Master, beside the same bytes over TCP into two synced
 * files.
 */
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { always, type Benchmark, type Session, timed } from '../benchmark.ts';
import { startNodes } from '../nodes.ts';
import { RawConnection } from '../raw-connection.ts';
import { startRaw, stopRaw } from '../raw-store.ts';

/** Each point emits one batch of 4 MB. */
const POINTS = 250;
const ROWS = 62_500;
const COLUMNS = 8;
const BATCH_BYTES = ROWS * COLUMNS * Float64Array.BYTES_PER_ELEMENT;
const POLL_MS = 50;
/** A run takes seconds. */
const RUN_MS_MAX = 240_000;

/**
 * Each column has ones behind the number of its point, so no two outputs are the same blob. The Master adds up all
 * values.
 */
const JOB_TYPE = `
import { tableFromArrays } from 'apache-arrow';

export class Batches {
  async work(task) {
    const columns = Array.from({ length: ${COLUMNS} }, () => new Float64Array(${ROWS}).fill(1));
    for await (const point of task.points()) {
      for (const column of columns) column[0] = point;
      await task.emit(tableFromArrays({ ...columns }));
    }
  }
}

export class Total {
  sum = 0;

  collect(batch) {
    for (let at = 0; at < batch.numCols; at++) this.sum += sumOf(batch.getChildAt(at).toArray());
  }

  state() {
    return tableFromArrays({ sum: Float64Array.of(this.sum) });
  }

  restore(batches) {
    for (const batch of batches) this.collect(batch);
  }

  finish() {
    return this.state();
  }
}

function sumOf(values) {
  let sum = 0;
  for (let at = 0; at < values.length; at++) sum += values[at];
  return sum;
}
`;

function megabytesPerSecond(ms: number): number {
  return (POINTS * BATCH_BYTES) / 1_000 / ms;
}

async function startPolaris(dir: string): Promise<Session> {
  const types = join(dir, 'types');
  mkdirSync(join(types, 'batches'), { recursive: true });
  writeFileSync(join(types, 'package.json'), '{"type":"module"}');
  symlinkSync(fileURLToPath(new URL('../../../node_modules', import.meta.url)), join(types, 'node_modules'));
  writeFileSync(join(types, 'batches', 'index.js'), JOB_TYPE);
  const { cluster, leader, url } = await startNodes(dir, 1, { flags: ['--jobs', types] });
  await cluster.until('all workers', async () => {
    return (await cluster.status(leader))?.workers.length === cluster.ids.length ? true : null;
  });
  const connection = await RawConnection.open(url);
  let next = 0;
  const run = async (points: number, options: object = {}): Promise<void> => {
    const [start, end] = [next, next + points];
    next = end;
    const deadline = performance.now() + RUN_MS_MAX;
    const { id } = await connection.post<{ readonly id: string }>('/v1/jobs', { name: 'batches', start, end, options });
    while ((await connection.get<{ readonly state: string }>(`/v1/jobs/${id}?consistency=local`)).state !== 'done') {
      if (performance.now() > deadline) throw new Error(`job ${id} does not end`);
      await sleep(POLL_MS);
    }
    const result = await fetch(`${url}/v1/jobs/${id}/result`, { headers: { accept: 'text/csv' } });
    const [sum, expected] = [await result.text(), COLUMNS * points * (ROWS - 1 + (start + end - 1) / 2)];
    if (Number(sum.split('\n')[1]) !== expected) throw new Error(`the Master has ${sum} instead of ${expected}`);
  };
  // The first job of a type loads its code.
  await run(6, { taskSize: 1 });
  return {
    sample: async () => megabytesPerSecond(await timed(() => run(POINTS))),
    close: async () => {
      connection.close();
      await cluster.stop();
    },
  };
}

async function startPeer(dir: string): Promise<Session> {
  const batch = Buffer.from(new Float64Array(ROWS * COLUMNS).fill(1).buffer);
  const second = await startRaw('store', join(dir, 'second'));
  const first = await startRaw('store', join(dir, 'first'), String(second.port));
  const send = async (): Promise<void> => {
    const socket = connect({ port: first.port, host: '127.0.0.1', allowHalfOpen: true });
    const answered = once(socket, 'data');
    for (let point = 0; point < POINTS; point++) if (!socket.write(batch)) await once(socket, 'drain');
    socket.end();
    await answered;
  };
  return {
    sample: async () => megabytesPerSecond(await timed(send)),
    close: async () => {
      await stopRaw(first);
      await stopRaw(second);
    },
  };
}

export const benchmark: Benchmark = {
  title: '1 GB of batches from Clients to their Master, on three nodes',
  unit: 'MB/s',
  goal: ['at-least', 0.6],
  polaris: { name: 'Polaris', missing: always, open: startPolaris },
  peer: { name: 'two files over TCP', missing: always, open: startPeer },
};
