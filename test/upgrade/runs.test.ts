/**
 * The present build continues the `.polaris/` folders that each release has left behind, and repeats no done row of an
 * unfinished run.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, test } from 'vitest';
import { runSql } from '../../chaos/replicas.ts';
import { must } from '../../src/base/assert.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { needs } from '../support/needs.ts';
import { nightly, nightlyUnless } from '../support/tiers.ts';
import { RELEASED_FORMATS, readFixture } from './fixtures.ts';
import { TABLE_ROWS, withDatabase } from './runs/backfill.ts';
import { type Command, Place } from './runs/place.ts';
import type { RecordedRun, RunsRecord } from './runs/record-runs.ts';
import { type Ending, FATAL_ROW, FIRST_RUN_FORMAT, ROWS } from './runs/stories.ts';

const ROWS_LEFT = { killed: ROWS.filter((row) => row >= FATAL_ROW), failed: [FATAL_ROW], finished: [] };

/** The gate has a run of each front end, and one for each fingerprint and each reader that only old folders need. */
const IN_GATE = [
  '7: a program, killed',
  '7: a JavaScript function, killed',
  '7: a body with numbers as keys, failed',
  '7: a program with {#} as text, failed',
  '7: a job type with a file of the Finder, failed',
  '8: a Python function, killed',
  '8: polarisd.map, killed',
  '9: polarisd.resumable, killed',
  '9: map in JavaScript, killed',
  '10: polarisd.resumable, failed',
  '11: polarisd.map with masked values, killed',
  '11: polarisd.resumable with masked values, killed',
  '11: map in JavaScript with masked values, killed',
  '12: a job type, killed',
  '13: http, killed',
];

/** The stories that read a file, each with that file and what a rerun says after its edit. */
const FILE_READERS = [
  ['a program', 'inside.txt', 'inside.txt has changed'],
  ['a program with --files', 'named.txt', '6 to run'],
  ['a JavaScript function', 'inside.txt', 'inside.txt, which the function has read, has changed'],
] as const;
/** The records of files have had a hash since this format. */
const FIRST_HASH_FORMAT = 12;

let place: Place;

/** Returns the messages of the command. */
async function expectCalls(
  command: Command,
  calls: readonly number[],
  uncertain: readonly number[] = [],
): Promise<string> {
  place.calls = [];
  const { exit, stdout, stderr } = await place.spawn(command).ended;
  const answers = ROWS.flatMap((row) => (uncertain.includes(row) ? [] : `square-${row * row}`));
  const actual = { isDone: exit === 0, calls: place.calls.toSorted(), answers: stdout.match(/square-\d+/g) };
  expect(actual, stderr).toEqual({ isDone: uncertain.length === 0, calls, answers });
  return stderr;
}

function uncertainRows(format: number, { name }: RecordedRun): readonly number[] {
  if (!name.includes('at-most-once')) return [];
  // In this folder, the loop had claimed the next row too.
  return format === 9 && name.includes('loop') ? [FATAL_ROW, FATAL_ROW + 1] : [FATAL_ROW];
}

async function expectContinuation(format: number, run: RecordedRun): Promise<void> {
  place.putFiles(run.files);
  place.bodies = [];
  const uncertain = uncertainRows(format, run);
  if (run.name === 'http' && run.ending === 'finished') {
    expect((await place.spawn(run).ended).stderr).toMatch(/would repeat its effects.*--run-name/);
    await expectCalls({ argv: [...run.argv, '--run-name', 'squares'] }, []);
    return;
  }
  // A finished run is over, unless it has a name.
  const left = run.ending === 'finished' && !run.name.includes('name') ? ROWS : ROWS_LEFT[run.ending];
  const calls = left.filter((row) => !uncertain.includes(row));
  expect(await expectCalls(run, calls, uncertain)).not.toContain('Mixed');
  if (run.name.includes('numbers as keys')) expect(place.bodies).toEqual(['{"items":{"0":"a"}}']);
}

function testFormat(format: number): void {
  const { runs, backfill } = readFixture<RunsRecord>('runs', format);
  const putRun = (name: string, ending: Ending): RecordedRun => {
    const run = must(
      runs.find((one) => one.name === name && one.ending === ending),
      'each format has recorded this story',
    );
    place.putFiles(run.files);
    return run;
  };
  beforeAll(async () => {
    place = await Place.take(format);
    place.install(PACKAGE_DIR);
    return () => place.release();
  });
  afterEach(() => place.removeFiles());

  for (const run of runs) {
    const title = `${run.name}, ${run.ending}`;
    // The digest of a function of `resumable` depends on the minor version of Python.
    const needed = /resumable|loop/.test(run.name) ? needs('python 3.11') : {};
    const options = IN_GATE.includes(`${format}: ${title}`) ? needed : nightly(needed);
    test(`${title}: only the rows that are left run, or all if the run is over`, options, () =>
      expectContinuation(format, run),
    );
  }

  test('polaris runs lists a killed run with its progress', nightly(), async () => {
    putRun('a program', 'killed');
    expect((await place.spawn({ argv: ['polaris', 'runs'] }).ended).stdout).toMatch(/square\.sh.* 3\D+6 /);
  });

  test('an edit of the code is refused, and --amend keeps the done rows', nightly(), async () => {
    const { argv } = putRun('a JavaScript function', 'failed');
    const path = join(place.project, 'square.mjs');
    writeFileSync(path, readFileSync(path, 'utf8').replace('bad row', 'failed row'));
    place.calls = [];
    expect([(await place.spawn({ argv }).ended).stderr, place.calls]).toEqual([expect.stringContaining('--amend'), []]);
    await expectCalls({ argv: [...argv, '--amend'] }, [FATAL_ROW]);
  });

  for (const [name, file, afterEdit] of format >= FIRST_HASH_FORMAT ? FILE_READERS : []) {
    test(`${name} tells a touched file from an edited one`, nightlyUnless(format === FIRST_HASH_FORMAT), async () => {
      const run = { argv: [...putRun(name, 'finished').argv].toSpliced(2, 0, '--reuse') };
      writeFileSync(join(place.project, file), '\n');
      expect(await expectCalls(run, [])).toContain('NOTHING RAN');
      writeFileSync(join(place.project, file), ' ');
      expect((await place.spawn(run).ended).stderr).toContain(afterEdit);
    });
  }

  const isInGate = format === FIRST_RUN_FORMAT;
  test('a backfill changes each row once', isInGate ? needs('postgres') : nightly(needs('postgres')), async () => {
    place.putFiles(backfill.files);
    await withDatabase(place, async (server) => {
      await runSql(server, backfill.dump);
      const { exit, stderr } = await place.spawn(backfill).ended;
      expect([exit, stderr]).toEqual([0, expect.stringContaining(`${TABLE_ROWS.toLocaleString('en')} rows changed`)]);
      // The database alone knows the jobs of later formats.
      if (format > FIRST_RUN_FORMAT) rmSync(join(place.project, '.polaris'), { recursive: true });
      expect((await place.spawn(backfill).ended).stderr).toMatch(/has finished this work.*--again.*--run-name/);
      const named = await place.spawn({ ...backfill, argv: [...backfill.argv, '--run-name', 'accounts'] }).ended;
      expect(named.stderr).toMatch(/NOTHING RAN.*Verified/s);
      await runSql(server, 'ALTER TABLE accounts ADD CHECK (n = 1)');
    });
  });
}

for (const format of RELEASED_FORMATS.filter((one) => one >= FIRST_RUN_FORMAT)) {
  describe(`format ${format}`, needs('Linux', 'python3', 'curl'), () => testFormat(format));
}

test('each run that the gate names is recorded', () => {
  const isRecorded = (entry: string): boolean => {
    const [format = '', title] = entry.split(': ');
    return readFixture<RunsRecord>('runs', Number(format)).runs.some((run) => `${run.name}, ${run.ending}` === title);
  };
  expect(IN_GATE.filter((entry) => !isRecorded(entry))).toEqual([]);
});
