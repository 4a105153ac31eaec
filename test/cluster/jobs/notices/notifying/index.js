/**
 * A Client that does nothing, and a Master that records each completion notice and refuses it until the gate file
 * exists.
 */
import { appendFileSync, existsSync } from 'node:fs';

export class Idle {
  async work(task) {
    for await (const _ of task.points());
  }
}

export class Notifying {
  onComplete({ key, state, progress, metadata }) {
    appendFileSync(metadata.file, `${JSON.stringify({ key, state, done: progress.done, pid: process.pid })}\n`);
    if (!existsSync(metadata.gate)) throw new Error('the gate file does not exist');
  }
}
