/**
 * Main of the child process that runs one query.
 *
 * The engine is native code that reads untrusted SQL and can allocate any amount of memory. In a process of its own, a
 * crash fails one query and not the node. The main thread only waits, so it notices at once when the channel to the
 * node closes, and ends the process.
 *
 * Invariants: one query per process; the only files of the node that are open are those of the order; the result file
 * is complete before it is reported.
 */

import { errorText, PolarisError } from '../base/errors.ts';
import { closeInheritedFiles } from '../jobhost/protocol/inherited-files.ts';
import { lowerOwnPriority } from '../jobhost/protocol/priority.ts';
import type { EngineOrder, EngineReport } from './engine-messages.ts';
import { planExact } from './exact-integers.ts';
import { loadPolars, queryErrorText, runInto, unite } from './polars.ts';

async function run({ sql, tables, resultPath }: EngineOrder): Promise<EngineReport> {
  const columns: string[] = [];
  try {
    const polars = await loadPolars();
    const frames = Object.fromEntries(tables.map(({ name, paths }) => [name, unite(polars, paths)]));
    for (const [name, frame] of Object.entries(frames)) {
      columns.push(...frame.columns.map((column) => (tables.length === 1 ? column : `${name}.${column}`)));
    }
    await runInto(polars, await planExact(polars, sql, frames, { wideSums: true }), resultPath);
    return { type: 'done' };
  } catch (thrown) {
    if (thrown instanceof PolarisError) return { type: 'no-engine', text: thrown.detail };
    return { type: 'rejected', text: queryErrorText(errorText(thrown), columns) };
  }
}

function main(): void {
  closeInheritedFiles();
  try {
    lowerOwnPriority();
  } catch {
    // Not permitted on every system; the query then runs at the priority of the node.
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => {});
  // `process.exit` would wait for the threads of the engine, which run until the query ends.
  process.once('disconnect', () => process.kill(process.pid, 'SIGKILL'));
  // Loaded while the node still writes the tables. `run` reports a failure.
  loadPolars().catch(() => {});
  process.once('message', (order: EngineOrder) => {
    run(order).then((report) => process.send?.(report));
  });
}

main();
