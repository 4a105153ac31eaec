// @module-tag process
/** A Master without the field `ordered` gets its rows in point order. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { OUTPUTS_PER_JOB_MAX } from '../../src/base/limits.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { Call } from './calls.ts';

/** Point 1 fails until the file `fixed` exists. The Master counts the rows that come in order. */
const source = (dir: string) => `import { existsSync } from 'node:fs';
export class Client {
  static commitEvery = 1;
  async work(task) {
    for await (const point of task.points()) {
      if (point === 1 && !existsSync(${JSON.stringify(join(dir, 'fixed'))})) throw task.nonRetryable('broken');
      await task.emit({ point });
    }
  }
}
export class Master {
  next = 0;
  collect(rows) { for (const { point } of rows) if (point === this.next) this.next++; }
  state() { return this.next; }
  restore(next) { this.next = next; }
  finish() { return { next: this.next }; }
}`;

async function expectOrderAfterRetry(points: number): Promise<void> {
  const dir = testDirectory();
  mkdirSync(join(dir, 'type'));
  writeFileSync(join(dir, 'type/index.js'), source(dir));
  const words = ['run', './type', '--start', '0', '--end', String(points), '--slots', '2'];
  // A session of its own gets its share of a busy machine, which this many commits need.
  const run = () => new Call(dir, [process.execPath, PROGRAM, ...words]).ended;
  const failed = await run();
  expect(failed.stderr).toContain(`${(points - 1).toLocaleString('en-US')} of`);
  writeFileSync(join(dir, 'fixed'), '');
  const { stdout, stderr } = await run();
  expect(stdout, stderr).toBe(`next\n${points}\n`);
}

test('the rows of a retried point come before those of later points', () => expectOrderAfterRetry(20));

test('a job runs to its end although a failed point holds back more outputs than it may store', nightly(), () =>
  expectOrderAfterRetry(OUTPUTS_PER_JOB_MAX + 1_000),
);
