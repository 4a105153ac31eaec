import { expect, test } from 'vitest';
import { StreamChanges } from '../../../src/http/live/wakeups.ts';

const PATIENCE = { waitMs: 600_000, gone: new AbortController().signal };
const appended = (stream: string) => ({ kind: 'rows-appended', stream, from: 0, to: 1 }) as const;

/** Which of the promises are settled in the next turn. */
async function settled(...waits: readonly Promise<void>[]): Promise<boolean[]> {
  const done = waits.map(() => false);
  waits.forEach((wait, at) => void wait.then(() => (done[at] = true)));
  await new Promise((resolve) => setImmediate(resolve));
  return done;
}

test('a change wakes all readers of its stream, and no other', async () => {
  const changes = new StreamChanges();
  const waits = ['a', 'a', 'b'].map((stream) => changes.next(stream, PATIENCE));
  changes.applied(appended('a'));
  expect(await settled(...waits)).toEqual([true, true, false]);
  // What is unknown after a snapshot may be a change.
  changes.restored();
  expect(await settled(...waits)).toEqual([true, true, true]);
});

test('a wait ends with its time, or with its client', async () => {
  const changes = new StreamChanges();
  const control = new AbortController();
  const gone = changes.next('a', { ...PATIENCE, gone: control.signal });
  expect(await settled(gone)).toEqual([false]);
  control.abort();
  await gone;
  await changes.next('a', { ...PATIENCE, gone: control.signal });
  await changes.next('a', { ...PATIENCE, waitMs: 1 });
});
