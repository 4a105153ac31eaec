// @module-tag process
/** A thread of job code ends as with `process.exit()`, and names what it lacks. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { describeExports } from '../../../src/jobtype/exported-type.ts';
import type { NodeExecutor } from '../../../src/worker/jobhost/node/executor/executor.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { openBench } from './harness.ts';
import { MemoryTaskBlobs } from './memory-task-blobs.ts';
import { storeCode } from './sent-code.ts';

/** A bench, and this source as a job type that was sent to it. */
async function sent(source: string) {
  const blobs = new MemoryTaskBlobs();
  const description = describeExports({
    Any: class {
      work() {}
    },
  });
  const code = storeCode(blobs, { kind: 'type', entry: 'main.mjs', label: 'x', description }, { 'main.mjs': source });
  return { bench: await openBench({ commit: true, blobs }), code };
}

describe('the exit handlers of a thread', () => {
  it('run when an error ends it', async () => {
    const bench = await openBench({ commit: true });
    const ending = await bench.ending(bench.run('buffers', { metadata: { throws: true } }));
    expect(ending).toMatchObject({ ending: 'fail', error: 'declined' });
    await bench.line('exit 1: worked');
  });

  it('run when the next job needs a thread', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    for (const job of ['a', 'b']) await bench.ending(bench.run('buffers', { job }));
    await bench.line('exit 0: worked');
  });

  it('of a Master run when its host is closed', async () => {
    const file = join(testDirectory(), 'log');
    const { bench, code } = await sent(`import { writeFileSync } from 'node:fs';
      export class Any { work() {} }
      export class Planning {
        plan() {
          process.on('exit', () => writeFileSync(${JSON.stringify(file)}, 'planned'));
          return { start: 0, end: 1 };
        }
      }`);
    const executor = bench.executor as NodeExecutor;
    await executor.planner.plan({ job: 'a', name: './x', code, metadata: '{}', memoryMb: null, rows: async () => 0 });
    await executor.closeKept();
    expect(readFileSync(file, 'utf8')).toBe('planned');
  });

  it('cannot keep it alive', async () => {
    const bench = await openBench({ commit: true });
    const ending = await bench.ending(bench.run('buffers', { metadata: { throws: true, hangs: true } }));
    expect(ending).toMatchObject({ ending: 'fail', error: 'declined' });
    expect(bench.hostStarts()).toHaveLength(1);
  });
});

it('a module that sent code lacks is named with the remedy', async () => {
  const { bench, code } = await sent("export class Any { async work() { await import('./driver.js'); } }");
  const { error } = await bench.ending(bench.run('./x', { code }));
  expect(error).toMatch(/driver\.js.*install it as a job type, with --jobs DIR/s);
});
