/**
 * The oracle for generated projects, and a few projects on real nodes. `npm run projects` runs many.
 */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { nightly } from '../../support/tiers.ts';
import { findMismatches, type Outcome } from './oracle.ts';
import { generateProject } from './project.ts';
import { runInPlace, runInstalled, runReference } from './runners.ts';

const MANY_PROJECTS = Array.from({ length: 200 }, (_, seed) => generateProject(seed));
const LAYOUTS = MANY_PROJECTS.map(({ layout }) => layout);

test('a seed always gives the same project, and the seeds have each extension and kind of import', () => {
  expect(generateProject(7)).toEqual(MANY_PROJECTS[7]);
  const extensions = LAYOUTS.flatMap(({ modules }) => modules.map(({ path }) => path.split('.').at(-1)));
  expect(new Set(extensions)).toEqual(new Set(['js', 'mjs', 'cjs', 'ts', 'mts', 'cts']));
  const kinds = LAYOUTS.flatMap(({ imports }) => imports.map(({ kind }) => kind));
  expect(new Set(kinds)).toEqual(new Set(['static', 'cyclic', 'lazy', 'computed']));
});

test('a project must equal the reference in every field, and fail exactly if the reference fails', () => {
  const ran = (fields: Record<string, unknown>): Outcome => ({ kind: 'ran', fields });
  const failed: Outcome = { kind: 'failed', error: 'no module' };
  expect(findMismatches(ran({ a: [1] }), ran({ a: [1] }))).toEqual([]);
  expect(findMismatches(failed, failed)).toEqual([]);
  expect(findMismatches(ran({ a: 'throws x', b: 1 }), ran({ a: 1, c: 1 }))).toHaveLength(3);
  expect([findMismatches(ran({}), failed), findMismatches(failed, ran({}))].flat()).toHaveLength(2);
});

test('generated projects behave as under Node.js or tsx', nightly({ tags: 'process' }), async () => {
  const projects = [6, 8, 12].map(generateProject);
  const dir = realpathSync(mkdtempSync(join(tmpdir(), 'polaris-projects-')));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const [references, ...builds] = await Promise.all([
    runReference(projects, join(dir, 'reference')),
    runInstalled(projects, join(dir, 'installed')),
    runInPlace(projects, join(dir, 'in-place')),
  ]);
  expect(references.filter(({ kind }) => kind === 'failed')).toEqual([]);
  for (const outcomes of builds)
    expect(references.flatMap((reference, at) => findMismatches(reference, outcomes[at]!))).toEqual([]);
});
