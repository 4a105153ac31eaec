/**
 * Main of a thread that merges one hash partition of a job's groups (reducer-threads.ts). An error ends the thread, and
 * reaches the reducer that way.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { must } from '../../base/assert.ts';
import { GroupTable } from './group-table.ts';
import { grown } from './grown.ts';
import type { RankedGroups, ReducerSetup } from './reducer-threads.ts';

const port = must(parentPort, 'this module is the main of a worker thread');
const { plan, partition }: ReducerSetup = workerData;
const table = new GroupTable(plan);
let ranks = new Float64Array(0);
/** The number of keys in all partials so far. */
let keyCount = 0;

function merge(partial: Uint8Array): void {
  let rankedCount = table.count;
  const groups = table.merge(partial, partition);
  ranks = grown(ranks, table.count);
  for (let at = 0; at < groups.length; at++) if (groups[at] === rankedCount) ranks[rankedCount++] = keyCount + at;
  keyCount += groups.length;
  port.postMessage(null);
}

function handOver(): void {
  const answer: RankedGroups = { partials: [...table.partials()], ranks: ranks.subarray(0, table.count) };
  const buffers = [...answer.partials, ranks].map(({ buffer }) => buffer as ArrayBuffer);
  port.postMessage(answer, buffers);
}

port.on('message', (order: Uint8Array | null) => (order === null ? handOver() : merge(order)));
