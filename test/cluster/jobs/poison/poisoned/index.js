/**
 * One point throws and one kills its process, until they are repaired. Each attempt records the range that it ran as
 * `FIRST END`.
 */
import { appendFileSync, existsSync } from 'node:fs';

export class Poisoned {
  async work(task) {
    const { ran, repaired, throwing, killing } = task.metadata;
    const isRepaired = existsSync(repaired);
    let first = null;
    let end = null;
    const record = () => appendFileSync(ran, `${first} ${end}\n`);
    for await (const point of task.points()) {
      first ??= point;
      end = point + 1;
      if (isRepaired || (point !== throwing && point !== killing)) continue;
      record();
      if (point === throwing) throw new Error(`no row ${point}`);
      process.kill(process.pid, 'SIGKILL');
    }
    record();
  }
}
