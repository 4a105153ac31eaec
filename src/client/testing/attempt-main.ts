/**
 * Main of the thread of one attempt. At the requested step it reports its position and blocks until it is terminated,
 * so that no further job code runs. A last thread compares the results of all runs.
 */

import { parentPort } from 'node:worker_threads';
import type { RecordBatch } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { textWithCauses } from '../../base/secrets/error-causes.ts';
import { exportedType, hasCollect } from '../../jobtype/exported-type.ts';
import { importModule } from '../../worker/jobhost/protocol/job-module.ts';
import { attempt } from './attempt.ts';
import type { AttemptOrder, AttemptReport, ResultOrder } from './attempt-threads.ts';
import type { SentOutput } from './memory-data.ts';
import { secretFrom } from './tested-secrets.ts';
import { receiveDatasets, tablesOf } from './tested-tables.ts';

const port = must(parentPort, 'this module is the main of a worker thread');

async function run({ module, order, input, datasets, checkpoint, secrets, stopAt }: AttemptOrder): Promise<void> {
  const report = (message: AttemptReport): void => port.postMessage(message);
  const outputs: SentOutput[] = [];
  let stored = checkpoint;
  let steps = 0;
  let acknowledged = order.cursor;
  let [begun, awaited] = [order.cursor, order.cursor];
  try {
    const exported = exportedType(await importModule(module));
    if (exported.kind === 'program') throw new Error('a program has no code to run in a thread');
    const isWhole = exported.kind === 'pipeline';
    // Import Arrow only if needed: it takes longer to load than most attempts run.
    const arrow = isWhole || input !== null ? await import('apache-arrow') : null;
    const batchesIn = (bytes: Uint8Array | null) => (bytes === null ? [] : (arrow?.tableFromIPC(bytes).batches ?? []));
    const bytesOf = (batches: readonly RecordBatch[]): Uint8Array | null =>
      arrow === null || batches.length === 0 ? null : arrow.tableToIPC(new arrow.Table([...batches]), 'stream');
    const job = { id: order.job, metadata: JSON.parse(order.metadata), log: () => {}, secret: secretFrom(secrets) };
    const { progress, ending, error } = await attempt({
      type: exported.type,
      isWhole,
      isStepped: true,
      order: { ...order, isCollected: hasCollect(exported) },
      input: input === null ? null : batchesIn(input),
      tables: await tablesOf(exported, job, await receiveDatasets(datasets)),
      checkpoint: checkpoint && { ...checkpoint, batches: batchesIn(checkpoint.rows) },
      log: () => {},
      secret: secretFrom(secrets),
      onOutput: (output) => outputs.push(output),
      step: (step, { progress: { cursor }, data }) => {
        acknowledged = cursor;
        if (step.call === 'checkpoint' && step.isDone && data.saved !== null) {
          const { stage, fingerprint, batches } = data.saved;
          stored = { stage, fingerprint, rows: bytesOf(batches) };
        }
        if (step.points !== null) begun = step.points.end;
        if (step.call === 'commit' && step.isDone) awaited = cursor;
        if (steps === stopAt) {
          const position = { first: order.cursor, cursor, begun, awaited };
          report({ kind: 'reached', step, position, checkpoint: stored, outputs });
          // Block the thread, so that work which was not awaited stays undone, as after a crash.
          Atomics.wait(new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)), 0, 0);
        }
        steps += 1;
      },
    });
    report({ kind: 'ended', ending, error, steps, cursor: progress.cursor, checkpoint: stored, outputs });
  } catch (thrown) {
    const failed = { ending: 'fail', error: textWithCauses(thrown), steps, cursor: acknowledged } as const;
    report({ kind: 'ended', ...failed, checkpoint: stored, outputs });
  }
}

async function compare(order: ResultOrder): Promise<void> {
  // Imported on demand: it needs Arrow.
  const { findChange } = await import('./changed-result.ts');
  port.postMessage({ kind: 'compared', changed: await findChange(order) });
}

// Once the order is here, the thread ends by itself when nothing is left to do.
port.once('message', (order: AttemptOrder | ResultOrder) => {
  port.unref();
  void ('calm' in order ? compare(order) : run(order));
});
