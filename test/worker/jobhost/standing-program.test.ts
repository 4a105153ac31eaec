// @module-tag process
/** Programs that stay for many tasks: job type exec with `stays`. */
import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { getDefaultHighWaterMark, setDefaultHighWaterMark } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { KIB } from '../../../src/base/units.ts';
import type { Delivery } from '../../../src/state/model/job-types.ts';
import { fillOptions } from '../../../src/state/model/options.ts';
import { standingCommandOf } from '../../../src/worker/jobhost/process/program-command.ts';
import { StandingPrograms } from '../../../src/worker/jobhost/process/standing-programs.ts';
import type { AttemptEnding } from '../../../src/worker/jobhost/protocol/host-messages.ts';
import { ProgramRecords } from '../../../src/worker/jobhost/protocol/process-records.ts';
import { type Bench, makeDataDir, openBench, processEnd } from './harness.ts';

interface More {
  readonly job?: string;
  readonly commitEvery?: number;
  readonly delivery?: Delivery;
  readonly taskTimeoutMs?: number;
}

/** A task of the points 10 to 19. */
function ask(bench: Bench, script: string, metadata: object = {}, more: More = {}): number {
  const all = { command: ['sh', '-c', script], stays: true, ...metadata };
  return bench.run('exec', { start: 10, end: 20, metadata: all, ...more });
}

const COMPLETE = { cursor: 20, begun: 20, ending: 'complete', error: '' };

it('reads one line per point, and answers each', async () => {
  const bench = await openBench({ commit: true });
  const epoch = ask(bench, 'while read start end; do echo "$start-$end"; echo $end >&3; done');
  expect(await bench.ending(epoch)).toEqual({ epoch, ...COMPLETE });
  await bench.line('19-20');
  expect(bench.lines('stdout')).toEqual([10, 11, 12, 13, 14, 15, 16, 17, 18, 19].map((at) => `${at}-${at + 1}`));
});

it('works several tasks, one after the other', async () => {
  const bench = await openBench({ commit: true });
  const script = 'echo "started for $POLARIS_JOB"; while read start end; do echo $end >&3; done';
  for (let task = 0; task < 3; task++) expect(await bench.ending(ask(bench, script))).toMatchObject(COMPLETE);
  expect(bench.lines('stdout')).toEqual(['started for exec-job']);
});

it('may answer several ranges at once', async () => {
  const bench = await openBench({ commit: true });
  const epoch = ask(
    bench,
    'while read one && read two && read start end; do echo $end >&3; done',
    { linePoints: 2 },
    {},
  );
  // Five lines: the last two have no third.
  expect(await bench.progressed(epoch, 16)).toBe(20);
  bench.executor.abort(epoch);
  await bench.ending(epoch);
});

it('reads lines in the form of its metadata', async () => {
  const bench = await openBench({ commit: true });
  const metadata = { line: '{epoch};{job};{start};{end}', linePoints: 8 };
  const epoch = ask(
    bench,
    'while IFS=";" read epoch job start end; do echo "$epoch/$job/$start/$end"; echo $end >&3; done',
    metadata,
  );
  expect(await bench.ending(epoch)).toMatchObject(COMPLETE);
  await bench.line('1/exec-job/18/20');
  expect(bench.lines('stdout')).toEqual(['1/exec-job/10/18', '1/exec-job/18/20']);
});

it('gets no line beyond the window', async () => {
  const bench = await openBench({ commit: false });
  const script = 'while read start end; do echo $end; echo $end >&3; done';
  const epoch = ask(bench, script, {}, { commitEvery: 4 });
  expect(await bench.progressed(epoch, 14)).toBe(14);
  await bench.line('14');
  expect(bench.lines('stdout')).toEqual(['11', '12', '13', '14']);
  bench.commit(epoch, 14);
  expect(await bench.progressed(epoch, 18)).toBe(18);
  bench.commit(epoch, 18);
  expect(await bench.ending(epoch)).toMatchObject(COMPLETE);
});

it('gets the end of its stdin when another job begins, and what it prints then counts for its own', async () => {
  const bench = await openBench({ commit: true });
  const script = 'while read start end; do echo $end >&3; done; echo "last $end"';
  expect(await bench.ending(ask(bench, script))).toMatchObject(COMPLETE);
  const next = ask(bench, 'while read start end; do echo $end >&3; done', {}, { job: 'next' });
  expect(await bench.ending(next)).toMatchObject(COMPLETE);
  await bench.line('last ');
  expect(bench.events).toContainEqual(expect.objectContaining({ job: 'exec-job', line: 'last ' }));
});

it('may read more lines than a pipe takes at once before it answers', async () => {
  const highWaterMark = getDefaultHighWaterMark(false);
  // As in newer versions of Node.js, where a piece of lines does not fill the stream.
  setDefaultHighWaterMark(false, 64 * KIB);
  onTestFinished(() => setDefaultHighWaterMark(false, highWaterMark));
  const dir = makeDataDir();
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const end = 3_000;
  const script = `while read start end; do [ $end = ${end} ] && echo $end >&3; done`;
  const order = {
    ...{ epoch: 1, job: 'job', name: 'exec', start: 0, end, cursor: 0, claimed: 0, attempts: 0 },
    ...{ metadata: JSON.stringify({ command: ['sh', '-c', script], stays: true }), input: null, checkpoint: null },
    options: fillOptions({ commitEvery: end }),
  };
  const command = must(standingCommandOf(order), 'the program stays');
  const ending = await new Promise<AttemptEnding>((ended, stuck) => {
    const line = () => {};
    const programs = new StandingPrograms({ records: new ProgramRecords(dir), nextMark: randomUUID, line, stuck });
    programs.run(command, order, {
      nudge: () => {},
      line,
      data: () => {},
      narrowed: () => {},
      demand: () => {},
      ended,
      stuck,
    });
    onTestFinished(() => programs.retire());
  });
  expect(ending).toMatchObject({ cursor: end, ending: 'complete' });
});

describe('a program that ends', () => {
  it('with exit code 0 is started again for the rest', async () => {
    const bench = await openBench({ commit: true });
    const epoch = ask(bench, 'echo started; for at in 1 2 3 4; do read start end; echo $end >&3; done');
    expect(await bench.ending(epoch)).toMatchObject(COMPLETE);
    expect(bench.lines('stdout')).toEqual(['started', 'started', 'started']);
  });

  it('without any answer fails its task', async () => {
    const bench = await openBench({ commit: true });
    const error = 'the program ended without an answer for the points from 10: exit 0';
    expect(await bench.ending(ask(bench, 'read line'))).toMatchObject({ cursor: 10, ending: 'fail', error });
  });

  it('with another exit code fails its task at the first point that it did not answer', async () => {
    const bench = await openBench({ commit: true });
    const script =
      'while read start end; do [ $start = 13 ] && { echo "no such row" >&2; exit 7; }; echo $end >&3; done';
    const failed = { cursor: 13, ending: 'fail', error: 'exit 7: no such row' };
    expect(await bench.ending(ask(bench, script))).toMatchObject(failed);
  });

  it('at most once is not started again for points that it was given', async () => {
    const bench = await openBench({ commit: false });
    const epoch = ask(bench, 'read start end; echo $end >&3', {}, { delivery: 'at-most-once' });
    bench.commit(epoch, 10, 20);
    const error = 'the program ended without an answer for the points from 11: exit 0';
    expect(await bench.ending(epoch)).toMatchObject({ cursor: 11, begun: 20, ending: 'fail', error });
  });

  it('cannot even be started', async () => {
    const bench = await openBench({ commit: true });
    const epoch = ask(bench, '', { command: ['/no/such/program'] });
    const error = 'program not found on this node: /no/such/program';
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 10, begun: 10, ending: 'fail', error });
  });
});

it.each(['done', '99', '11 12'])('a wrong answer fails the task: %s', async (answer) => {
  const bench = await openBench({ commit: true });
  const epoch = ask(
    bench,
    `echo "program $$"; read start end; echo $end >&3; echo "${answer}" >&3; read more; sleep 1000`,
  );
  const { error, ...ending } = await bench.ending(epoch);
  expect(ending).toMatchObject({ cursor: 11, ending: 'fail' });
  expect(error).toBe(`the program answered "${answer}" instead of a point up to 20, below which all are done`);
  await processEnd(Number((await bench.line(/^program/)).split(' ')[1]));
});

it('an answer that was cut is not quoted, since it may end within a secret', async () => {
  const bench = await openBench({ commit: true });
  const epoch = ask(bench, 'read line; printf "%5000s\\n" x >&3; read more');
  expect((await bench.ending(epoch)).error).toMatch('the program answered more than 4096 characters instead of');
});

it('a program that is silent fails its task after taskTimeoutMs', async () => {
  const bench = await openBench({ commit: true });
  const epoch = ask(bench, 'while read line; do :; done', {}, { taskTimeoutMs: 500 });
  const error = 'timed out: the task ran longer than its taskTimeoutMs of 500 ms';
  expect(await bench.ending(epoch)).toMatchObject({ cursor: 10, ending: 'fail', error });
});

it('a released task keeps what is answered in time, and its program stays', async () => {
  const bench = await openBench({ commit: true });
  const script = 'echo started; while read start end; do sleep 0.02; echo $end >&3; done';
  const epoch = ask(bench, script, {}, { commitEvery: 2 });
  await bench.progressed(epoch, 12);
  bench.executor.release(epoch);
  const { cursor, begun, ending } = await bench.ending(epoch);
  expect([cursor, ending]).toEqual([begun, 'release']);
  expect(await bench.ending(ask(bench, script))).toMatchObject(COMPLETE);
  expect(bench.lines('stdout')).toEqual(['started']);
});

it('a released task ends without its program if that does not answer', async () => {
  const bench = await openBench({ commit: true });
  const epoch = ask(bench, 'echo "program $$"; read start end; echo $end >&3; exec sleep 1000');
  const program = Number((await bench.line(/^program/)).split(' ')[1]);
  await bench.progressed(epoch, 11);
  bench.executor.release(epoch);
  expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 11, begun: 20, ending: 'release', error: '' });
  await processEnd(program);
});

it('a program ends with its host', async () => {
  const bench = await openBench({ commit: true });
  const epoch = ask(bench, 'echo "program $$"; read start end; echo $end >&3; exec sleep 1000');
  const program = Number((await bench.line(/^program/)).split(' ')[1]);
  await bench.progressed(epoch, 11);
  process.kill(bench.hostStarts()[0] ?? 0, 'SIGKILL');
  expect(await bench.ending(epoch)).toMatchObject({ cursor: 11, ending: 'fail' });
  await processEnd(program);
});
