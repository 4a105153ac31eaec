/**
 * Passwords in errors are masked by the proposer alone, so replicas of releases that know other spellings stay equal.
 */
import { expect, test } from 'vitest';
import { encodeCommand } from '../../src/state/commands/table.ts';
import { Pen } from './fixtures.ts';

/** The snapshot after a failure, whose entry is changed as text. */
function snapshotAfter(error: string, change: (entry: string) => string): string {
  const pen = new Pen();
  pen.submit({ end: 1, options: { maxAttempts: 1 } });
  pen.join();
  const entry = encodeCommand({ kind: 'fail', at: 1, outputs: [], epoch: pen.grant(1), cursor: 0, begun: 1, error });
  pen.applyBytes(Buffer.from(change(Buffer.from(entry).toString('latin1')), 'latin1'));
  return Buffer.from(pen.restored().snapshot()).toString('latin1');
}

test('an error is masked in its entry', () => {
  expect(snapshotAfter('API_TOKEN=hunter2', (entry) => entry)).toContain('API_TOKEN=***');
});

test('an entry that an older leader has not masked is applied and stored as it is', () => {
  expect(snapshotAfter('API_OTHER=hunter2', (entry) => entry.replace('OTHER', 'TOKEN'))).toContain('API_TOKEN=hunter2');
});
