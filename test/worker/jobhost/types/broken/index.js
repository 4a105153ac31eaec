/**
 * Can be described, but not imported in a worker thread.
 */
import { isMainThread } from 'node:worker_threads';

if (!isMainThread) throw new Error('cannot run in a thread');

export class Broken {
  async work() {}
}
