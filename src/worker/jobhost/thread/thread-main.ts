/**
 * Entry point of a worker thread, where the code of a job type runs. It passes the messages of the host to its one
 * lane, or to the numbered lanes of a Python function.
 */

import { parentPort } from 'node:worker_threads';
import { must } from '../../../base/assert.ts';
import type { ExpectOrder, JobThreadData, LaneOrder, LaneReport, ThreadMessage } from '../protocol/host-messages.ts';
import { nodeStop } from '../protocol/node-stop.ts';
import { preload, threadData } from '../protocol/thread-data.ts';
import { threadZone } from '../protocol/time-zone.ts';
import { Lane } from './lane.ts';
import { importsForBatches, importsForFunctions } from './lazy-imports.ts';

const port = must(parentPort, 'this module is the main of a worker thread');
let sole: Lane | null = null;
const shared = new Map<number, Lane>();

/** Initializes the thread. For a Python function, this runs again after the host is recycled. */
function begin(setup: JobThreadData): void {
  threadData.setup = setup;
  Object.assign(process.env, setup.variables, setup.slotVariables);
  nodeStop.isStopping = false;
  nodeStop.graceMs = setup.stopGraceMs;
}

function receive(message: ThreadMessage): void {
  if ('lane' in message) return receiveShared(message);
  if ('type' in message) return expectPython(message);
  if (!('progress' in message)) return must(sole, 'a thread gets its data first').receive(message);
  begin(message);
  sole = new Lane(message, (reports) => port.postMessage(reports));
  sole.ownThread();
  threadZone.report = (report) => port.postMessage([report]);
}

function receiveShared({ lane, message }: LaneOrder): void {
  const send = (reports: LaneReport['reports']): void => port.postMessage({ lane, reports } satisfies LaneReport);
  if (message === 'terminate') {
    const terminated = must(shared.get(lane), 'a lane is terminated once').terminate();
    shared.delete(lane);
    void terminated.then(() => send('exited'));
  } else if ('progress' in message) {
    if (shared.size === 0) begin(message);
    // Lift the listener limit, since the task of each lane listens for the thread's exit.
    process.setMaxListeners(0);
    shared.set(lane, new Lane(message, send));
  } else shared.get(lane)?.receive(message);
}

/** Starts a spare Python process. Errors are left for the set-up to report. */
function expectPython(order: ExpectOrder): void {
  Object.assign(process.env, order.variables);
  importsForFunctions()
    .then(([functions]) => functions.startSparePython(order))
    .catch(() => {});
}

if (threadData.setup === null) preload([...importsForBatches(), import('./data/table-cache.ts')]);
else receive(threadData.setup as JobThreadData);
port.on('message', receive);
