/**
 * A few generated job types on real nodes. `npm run job-types` runs many.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { nightly } from '../../support/tiers.ts';
import { describeMismatch, findMismatches } from './comparison.ts';
import { NONE_DROPPED } from './plain-loop.ts';
import { type Observation, play } from './player.ts';
import { generateSpec } from './spec.ts';

const SPECS = [511, 51].map(generateSpec);

test('the fixed seeds have different formats, Masters and crashes', () => {
  expect(
    SPECS.map(({ client, master, crash }) => [client.format, master?.reduction.kind, crash.victim, crash.at]),
  ).toEqual([
    ['inferred table', undefined, 'job host', 'rows emitted'],
    ['rows', 'list', 'leader', 'onComplete begun'],
  ]);
});

test('a missing, doubled, moved or changed row is a mismatch, and so is a crash that did not happen', () => {
  const spec = SPECS[0]!;
  const rows = spec.rowsByPoint.flat();
  const right: Observation = {
    spec,
    crash: spec.crash,
    state: 'done',
    errors: [],
    warnings: [],
    isCovered: true,
    hadElection: false,
    result: rows,
    dropped: [NONE_DROPPED],
    journal: [{ kind: 'crash due' }],
  };
  const failedChecks = (change: Partial<Observation>) =>
    findMismatches({ ...right, ...change }).map(({ check }) => check);
  expect(failedChecks({})).toEqual([]);
  for (const result of [
    rows.slice(1),
    [...rows, rows[0]!],
    rows.toReversed(),
    rows.with(0, { ...rows[0], shop: null }),
  ]) {
    expect(failedChecks({ result })).toEqual(['result']);
  }
  expect(failedChecks({ journal: [] })).toEqual(['crash']);
});

test(
  'generated job types give the result of the plain loop, with and without a crash',
  nightly({ tags: 'process' }),
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'polaris-job-types-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    const observations = await play(SPECS, PACKAGE_DIR, dir);
    expect(observations).toHaveLength(2 * SPECS.length);
    expect(observations.flatMap(findMismatches).map(describeMismatch)).toEqual([]);
  },
);
