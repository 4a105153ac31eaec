import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { tableFromArrays } from 'apache-arrow';

/** Emits the square of every number of its input, after a pause. With `gate`, no task ends before that file exists. */
export class Squaring {
  async work(task) {
    const { intervalMs, gate, taskSize } = task.metadata;
    for await (const { point, row } of task.rows()) {
      do await sleep(intervalMs);
      while (gate !== undefined && (point + 1) % taskSize === 0 && !existsSync(gate));
      const n = Number(row.n);
      await task.emit(tableFromArrays({ point: Int32Array.of(point), square: Float64Array.of(n * n) }));
    }
  }
}
