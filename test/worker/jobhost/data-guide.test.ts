// @module-tag process
/**
 * Runs the job types of the docs that read and emit rows.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Table, Utf8, vectorFromArray } from 'apache-arrow';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Epoch } from '../../../src/base/types.ts';
import { loadTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { Bench } from './harness.ts';
import { MemoryTaskBlobs } from './memory-task-blobs.ts';
import { BUNDLED_DIR } from './paths.ts';

const PAGES = ['extend', 'reference']
  .map((folder) => readFileSync(new URL(`../../../docs/${folder}/job-types.md`, import.meta.url), 'utf8'))
  .join('');
const LINES = [' one line', 'and another one ', 'x'];
let userDir: string;
let bench: Bench | null = null;

beforeEach(() => {
  // Inside the package, so that imports of polarisd and apache-arrow are resolved.
  userDir = mkdtempSync(join(BUNDLED_DIR, '..', 'guide-'));
});
afterEach(async () => {
  await bench?.close();
  bench = null;
  rmSync(userDir, { recursive: true, force: true });
});

/** Writes each of them into its own folder. */
function extract(): string[] {
  const blocks = PAGES.matchAll(/```js file=jobs\/(lengths|slugs)\/index\.js\n(.*?)```/gs);
  return [...blocks].map(([, name = '', code = '']) => {
    mkdirSync(join(userDir, name));
    writeFileSync(join(userDir, name, 'index.js'), code);
    return name;
  });
}

test('lengths and slugs emit what the guide says', async () => {
  expect(extract()).toEqual(['lengths', 'slugs']);
  const blobs = new MemoryTaskBlobs();
  const { types } = await loadTypes({
    bundledDir: BUNDLED_DIR,
    userDir,
    compiledDir: userDir,
  });
  expect(types.get('slugs')).toMatchObject({ kind: 'pipeline', info: { exposure: 'task' } });
  bench = new Bench(types, true, 2, blobs);
  const input = await blobs.store(...new Table({ line: vectorFromArray(LINES, new Utf8()) }).batches);
  const rows = async (epoch: Epoch) => {
    const ending = await bench!.fullEnding(epoch);
    expect(ending).toMatchObject({ ending: 'complete', cursor: 3 });
    const reported = bench!.events.flatMap((event) =>
      event.kind === 'progress' && event.epoch === epoch ? event.outputs : [],
    );
    const batches = await Promise.all([...reported, ...ending.outputs].map(({ handle }) => blobs.read(handle)));
    return batches.flat().flatMap((batch) => batch.toArray().map((row) => ({ ...row.toJSON() })));
  };
  expect(await rows(bench.run('lengths', { input, end: 3, commitEvery: 2 }))).toEqual(
    LINES.map((line, row) => ({ row, length: line.length })),
  );
  expect(await rows(bench.run('slugs', { input, end: 3 }))).toEqual([
    { line: 'one-line' },
    { line: 'and-another-one' },
    { line: 'x' },
  ]);
});
