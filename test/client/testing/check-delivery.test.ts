// @module-tag process
/**
 * checkDelivery() ends real threads of job code, and its report says what happened to the points.
 */

import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { builtPath } from '../../../src/base/system/package.ts';
import { checkDelivery, type DeliveryOptions } from '../../../src/client/testing/index.ts';
import { nightly } from '../../support/tiers.ts';

const dir = mkdtempSync(join(tmpdir(), 'polaris-delivery-'));
let count = 0;
afterAll(() => rmSync(dir, { recursive: true, force: true }));

/** Checks job code that writes the points that took effect as lines into `file`. */
function check(work: string, options: Partial<DeliveryOptions> = {}, master = '') {
  count += 1;
  const [module, file] = [join(dir, `type-${count}.mjs`), join(dir, `effects-${count}`)];
  writeFileSync(
    module,
    `import { writeFileSync } from 'node:fs';
    import { appendFile } from 'node:fs/promises';
    const END = '\\n';
    export class Tested { async work(task) { const { file } = task.metadata; ${work} } }
    ${master}`,
  );
  const effects = (): number[] =>
    existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean).map(Number) : [];
  return checkDelivery(module, { end: 2, metadata: { file }, effects, ...options });
}

test('awaited effects happen at least once', async () => {
  const report = await check('for await (const point of task.points()) await appendFile(file, point + END);');
  expect(report).toEqual({
    delivery: 'at-least-once',
    lost: null,
    repeated: expect.stringMatching(
      /^point 0 takes effect twice if the process ends before the code asks for the next point: /,
    ),
    places: 12,
  });
});

test('an effect that is not awaited is lost, and the report names its place', async () => {
  const report = await check('for await (const point of task.points()) void appendFile(file, point + END);');
  expect(report.lost).toMatch(
    /^point 0 is lost if the process ends after work\(\) returned: await its effect before work/,
  );
});

test('a loop over rows is interrupted at each row', nightly(), async () => {
  const work = 'for await (const { point } of task.rows()) void appendFile(file, point + END);';
  const report = await check(work, { input: [{ id: 1 }, { id: 2 }] });
  expect(report.lost).toMatch(
    /^point 0 is lost if the process ends after work\(\) returned: await its effect before work/,
  );
});

test('effects that are flushed after the loop are not lost', nightly(), async () => {
  const report = await check(`const all = [];
    for await (const point of task.points()) all.push(point);
    await appendFile(file, all.map((point) => point + END).join(''));`);
  expect(report).toMatchObject({ delivery: 'at-least-once', lost: null });
});

const emitting = (emit: string): string =>
  `const kept = (globalThis.kept ??= []); for await (const point of task.points()) { await appendFile(file, point + END); ${emit} }`;
const counting = (restore: string): string => `export class Master {
  count = 0;
  collect(rows) { this.count += rows.length; }
  state() { return { count: this.count }; }
  restore(saved) { this.count = ${restore}; }
  finish() { return this.state(); }
}`;

test('rows that are kept across calls of work change the result', nightly(), async () => {
  const report = await check(emitting('kept.push({ point }); if (point === 1) await task.emit(kept);'));
  expect(report.changed).toMatch(/^the result has no row instead of \{ point: 0 \} if the process ends after work/);
});

test('a restore that counts twice changes the result', nightly(), async () => {
  const report = await check(emitting('await task.emit({ point });'), {}, counting('2 * saved.count'));
  expect(report.changed).toMatch(/^the result has \{ count: 6 \} instead of \{ count: 2 \} if the Master is restored /);
});

test.each([
  ['a right Master', '{ point }', counting('saved.count')],
  ['a result that differs without a crash', '{ job: task.job }', ''],
])('%s is not reported as changed', nightly(), async (_, row, master) => {
  expect(await check(emitting(`await task.emit(${row});`), {}, master)).not.toHaveProperty('changed');
});

test('a Master that ends its thread leaves the result uncompared', nightly(), async () => {
  const master = 'export class Master { collect() { process.exit(1); } }';
  const report = await check(emitting('await task.emit({ point });'), { end: 1 }, master);
  expect(report.lost).toBeNull();
  expect(report).not.toHaveProperty('changed');
});

test('an idempotent effect happens exactly once, and repeats nothing if a machine is lost', nightly(), async () => {
  const file = mkdtempSync(join(dir, 'idempotent-'));
  // A second write of the same file changes nothing.
  const report = await check(
    "for await (const point of task.points()) writeFileSync(file + '/' + task.job + '_' + point, '');",
    { end: 2, metadata: { file }, effects: () => readdirSync(file).map((name) => Number(name.split('_')[1])) },
  );
  expect(report).toMatchObject({ delivery: 'exactly-once', lost: null, repeated: null });
});

test('with at-most-once nothing is repeated, and what is missing is listed as uncertain', nightly(), async () => {
  const work = 'for await (const point of task.points()) await appendFile(file, point + END);';
  const report = await check(work, { options: { delivery: 'at-most-once', commitEvery: 1 } });
  expect(report).toMatchObject({ delivery: 'at-most-once', lost: null, repeated: null });
});

test(
  'a pipeline repeats the stages since its last checkpoint, and loses what they did not await',
  nightly(),
  async () => {
    const [module, file] = [join(dir, 'pipeline.mjs'), join(dir, 'pipeline-effects')];
    writeFileSync(
      module,
      `import { appendFileSync } from 'node:fs';
    import { pipeline } from '${pathToFileURL(builtPath('src/index.js')).href}';
    export const Tested = pipeline('tested')
      .stage('write', (batch, { task }) => {
        appendFileSync(task.metadata.file, '0\\n');
        setTimeout(() => appendFileSync(task.metadata.file, '1\\n'), 20);
        return batch;
      })
      .stage('pass', (batch) => batch);`,
    );
    const report = await checkDelivery(module, {
      input: [{ id: 0 }, { id: 1 }],
      metadata: { file },
      effects: () => (existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean).map(Number) : []),
      reset: () => rmSync(file, { force: true }),
    });
    expect(report).toEqual({
      delivery: 'none',
      lost: expect.stringMatching(
        /^point 1 is lost if the process ends after the checkpoint of a stage: await its effect before the stage returns/,
      ),
      repeated: expect.stringMatching(
        /^point 0 takes effect twice if the process ends before the checkpoint of a stage: /,
      ),
      // The range, two checkpoints, one batch, the end of the range, and the end of work().
      places: 12,
    });
  },
);

// In the gate, cluster/pipeline.test.ts checks this option.
test('the option checkpoints replaces the policy of a pipeline', nightly(), async () => {
  const [module, file] = [join(dir, 'policy.mjs'), join(dir, 'policy-effects')];
  writeFileSync(
    module,
    `import { writeFileSync } from 'node:fs';
    import { pipeline } from '${pathToFileURL(builtPath('src/index.js')).href}';
    export const Tested = pipeline('tested').stage('write', (_, { task }) => writeFileSync(task.metadata.file, '') ?? null);`,
  );
  const report = await checkDelivery(module, {
    input: [{ id: 0 }],
    metadata: { file },
    options: { checkpoints: 'none' },
    effects: () => (existsSync(file) ? [0] : []),
    reset: () => rmSync(file, { force: true }),
  });
  // The range, its end, and the end of work().
  expect(report.places).toBe(6);
});

test('what a check cannot judge is refused with the reason', async () => {
  const work = 'for await (const point of task.points()) await appendFile(file, point + END);';
  const refused = (options: Partial<DeliveryOptions>, code = work) => expect(check(code, options)).rejects;
  await refused({ effects: () => [] }).toThrow('effects() names no point of the range');
  await refused({ effects: () => [0, 1, 2] }).toThrow('effects() names no point');
  await refused({ end: 200 }).toThrow(
    'the code makes 216 calls of its task, and 100 are tried: check a range of fewer points',
  );
  await refused({}, 'throw new Error("no database")').toThrow('the job failed 3 times at point 0: no database');
});

test('a job type in TypeScript is checked by its folder', nightly(), async () => {
  const [folder, file] = [join(dir, 'typed'), join(dir, 'typed-effects')];
  mkdirSync(folder);
  writeFileSync(
    join(folder, 'index.ts'),
    `import { appendFileSync } from 'node:fs';
    import type { TaskContext } from 'polarisd';
    export class Typed {
      async work(task: TaskContext<{ file: string }>): Promise<void> {
        for await (const { start } of task.chunks(1)) appendFileSync(task.metadata.file, start + '\\n');
      }
    }`,
  );
  const effects = (): string[] => (existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : []);
  const checked = checkDelivery(folder, { end: 1, metadata: { file }, effects: () => effects().map(Number) });
  expect(await checked).toMatchObject({ delivery: 'at-least-once', lost: null });
});
