/** Sent code, in virtual time. code.ts checks versions and blobs after each entry. */
import { expect, it } from 'vitest';
import { coveredByVersion } from '../state/covered-by-version.ts';
import { brokenImport, changedCode, condemnedCode, lostDuringSetUp, lostSinkWriter } from './code-scenarios.ts';

it('a job whose code changes names each range by one version, and lets the former code go', () => {
  const { job, world } = changedCode(1);
  const named = new Set(coveredByVersion(job).map(({ versions }) => versions.join()));
  expect(named).toEqual(new Set([job.spec.submittedVersion, job.spec.code?.version]));
  expect([...world.auditor.table.heldBlobs()]).toEqual([job.spec.code?.handle.hash]);
});

it('code whose copies were condemned is refused, and taken once it is stored again', () => {
  const scenario = condemnedCode(1);
  expect(scenario.job.spec.submittedVersion).toBeUndefined();
  expect(scenario.resume(scenario.upload(1))).toBe(true);
});

it('a job that no worker can set up pauses with the cause, and runs each point once with repaired code', () => {
  const scenario = brokenImport(1);
  expect(scenario.job.reason).toMatch(/^no worker can set up its code; w\d: no module named numpy$/);
  scenario.world.code.failures = { transient: 0, lasting: 0 };
  scenario.resume(scenario.upload(1));
  scenario.untilState(scenario.id, 'done');
  expect(scenario.job).toMatchObject({ uncertainPoints: 0, reexecutedPoints: 0 });
});

it('a worker that is lost during a set-up leaves no uncertain point', () => {
  expect(lostDuringSetUp(1).job).toMatchObject({ uncertainPoints: 0, coveredPoints: 0 });
});

it('points that a lost worker may have written to a sink have its version, too', () => {
  const ranges = coveredByVersion(lostSinkWriter(1).job);
  expect(ranges.map(({ versions }) => versions.length)).toEqual([1, 2, 1]);
  expect(ranges.map(({ start, end }) => end - start)[1], 'one window').toBe(100);
});
