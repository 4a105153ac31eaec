/**
 * Lets a built-in job type get from a batch of `task.input()` to the stored one, which has the types of mixed values
 * and the keys of each row.
 */
import type { RecordBatch } from 'apache-arrow';

/** Registered, since a job type may have its own copy of this module. */
const STORED = Symbol.for('polaris.storedBatch');

export function withStored(shown: RecordBatch, stored: RecordBatch): RecordBatch {
  return shown === stored ? shown : Object.defineProperty(shown, STORED, { value: stored });
}

export function storedOf(batch: RecordBatch): RecordBatch {
  return Reflect.get(batch, STORED) ?? batch;
}
