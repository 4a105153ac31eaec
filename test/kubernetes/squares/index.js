/**
 * Counts the points and sums their squares. The file `metadata.pace` holds the milliseconds per point, so that a scene
 * decides how many workers the job wants, and when it ends.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { tableFromArrays } from 'apache-arrow';

export class Client {
  // A cluster of the last release runs this type too.
  static plainValues = true;

  async work(task) {
    for await (const { start, end } of task.chunks(5)) {
      let sum = 0;
      for (let point = start; point < end; point++) sum += point * point;
      await sleep((end - start) * Number(readFileSync(task.metadata.pace, 'utf8')));
      await task.emit(tableFromArrays({ count: [end - start], sum: [sum] }));
    }
  }
}

export class Master {
  count = 0;
  sum = 0;

  collect(batch) {
    for (const row of batch) {
      this.count += row.count;
      this.sum += row.sum;
    }
  }

  finish() {
    return { count: this.count, sum: this.sum };
  }
}
