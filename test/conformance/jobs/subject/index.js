/**
 * The code under test for nodes and `runner()`. programs/subject.py does the same in Python; faults.ts has the fields.
 */
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const POLL_MS = 50;

/** Returns false if it leaves the point unfinished. */
async function act({ metadata: { action, gate, blockMs }, signal }) {
  if (action === 'exit') process.exit(2);
  if (action === 'kill') process.kill(process.pid, 'SIGKILL');
  if (action === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockMs);
  do await sleep(POLL_MS);
  while (action === 'hold' && !existsSync(gate) && !signal.aborted);
  return !signal.aborted;
}

export class Subject {
  static deliveries = ['at-least-once', 'at-most-once', 'exactly-once'];

  async work(task) {
    const { log, at, action } = task.metadata;
    if (action === 'leave') return new Promise((leave, fail) => goOn(task, leave).then(leave, fail));
    for await (const point of task.points()) {
      appendFileSync(log, `begun ${point} ${task.epoch}\n`);
      if (point !== at || (await act(task))) appendFileSync(log, `finished ${point} ${task.epoch}\n`);
    }
  }
}

/** A loop that outlives `work`, which returns after the first point. */
async function goOn(task, leave) {
  for await (const point of task.points()) {
    appendFileSync(task.metadata.log, `begun ${point} ${task.epoch}\nfinished ${point} ${task.epoch}\n`);
    leave();
    await sleep(1);
  }
}
