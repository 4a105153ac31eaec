// @module-tag process
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Delivery } from '../../../src/state/model/job-types.ts';
import { needs } from '../../support/needs.ts';
import { LONGER_THAN_STALL_MS } from '../../support/stalls.ts';
import { type Bench, inMs, isRunning, openBench, processEnd } from './harness.ts';

interface More {
  readonly delivery?: Delivery;
  readonly taskTimeoutMs?: number;
  readonly env?: Readonly<Record<string, string>>;
}

function shell(bench: Bench, script: string, more: More & object = {}): number {
  const { delivery = 'at-least-once', taskTimeoutMs, ...others } = more;
  const metadata = { command: ['sh', '-c', script], ...others };
  return bench.run('exec', { start: 10, end: 20, delivery, ...(taskTimeoutMs && { taskTimeoutMs }), metadata });
}

it('exit code 0 completes the whole task', async () => {
  const bench = await openBench({ commit: true });
  const epoch = shell(bench, 'true');
  expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 20, begun: 20, ending: 'complete', error: '' });
  expect(bench.records()).toEqual([String(bench.hostStarts()[0])]);
});

it('the arguments and the environment contain the range, the job and the epoch', async () => {
  const bench = await openBench({ commit: true });
  const command = ['sh', '-c', 'echo "$0 $1 $POLARIS_JOB $POLARIS_START $POLARIS_END $POLARIS_EPOCH $COLOUR $PWD"'];
  const metadata = { command: [...command, '{job}:{start}', '{end}/{epoch}{other}'], cwd: '/', env: { COLOUR: 'red' } };
  await bench.ending(bench.run('exec', { start: 10, cursor: 12, end: 20, metadata }));
  expect(bench.lines('stdout')).toEqual(['exec-job:12 20/1{other} exec-job 12 20 1 red /']);
});

describe('a dry run starts no program, and says', () => {
  const touch = ['sh', '-c', "touch '/no/{start}'", '{start}', '{end}'];
  const planOf = async (fields: Parameters<Bench['run']>[1]) => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('exec', { end: 1_000, dryRun: true, ...fields });
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 1_000, begun: 1_000, ending: 'complete', error: '' });
    return bench.lines('log');
  };

  it('which commands would run, and how many', async () => {
    expect(await planOf({ taskSize: 300, metadata: { command: touch } })).toEqual([
      '4 commands, for up to 300 points each:',
      "sh -c 'touch '\\''/no/0'\\''' 0 300",
      "sh -c 'touch '\\''/no/300'\\''' 300 600",
      "sh -c 'touch '\\''/no/600'\\''' 600 900",
      '…',
    ]);
  });

  it('the first command, when the others get their sizes while the job runs', async () => {
    const [what, command, others] = await planOf({ metadata: { command: ['echo', '{start}', '{end}'], cwd: '/' } });
    expect([what, command]).toEqual(['The first command, for 16 of 1000 points:', 'cd / && echo 0 16']);
    expect(others).toContain('--option taskSize=N');
  });

  it('what a program that stays would read', async () => {
    const metadata = { command: ['work'], stays: true, line: 'do {start}', linePoints: 600 };
    expect(await planOf({ metadata })).toEqual([
      ...['A program in each slot, which stays:', 'work', 'It would read 2 lines in all, such as:', 'do 0', 'do 600'],
    ]);
  });
});

it('any other exit code fails the task with the end of stderr', async () => {
  const bench = await openBench({ commit: true });
  const epoch = shell(bench, 'echo "no such table" >&2; exit 7');
  const error = 'exit 7: no such table';
  expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 10, begun: 20, ending: 'fail', error });
});

it('the end of a long stderr begins with a whole character', async () => {
  const bench = await openBench({ commit: true });
  const { error } = await bench.ending(shell(bench, `printf x${'京'.repeat(1_400)}end >&2; exit 7`));
  expect(error).toMatch(/^exit 7: 京+end$/);
  expect(error?.length).toBeLessThan(400);
});

it('after taskTimeoutMs a program is killed with all its processes, and the task fails', async () => {
  const bench = await openBench({ commit: true });
  await bench.warmUp('exec', { metadata: { command: ['true'] } });
  const epoch = shell(bench, 'echo 15 >&3; trap "" TERM; sleep 1000 & echo $!; wait', {
    taskTimeoutMs: LONGER_THAN_STALL_MS,
  });
  const child = Number(
    await bench.when((some) => (some.kind === 'line' && some.source === 'stdout' ? some.line : null)),
  );
  const error = `timed out: the task ran longer than its taskTimeoutMs of ${LONGER_THAN_STALL_MS} ms`;
  expect(await bench.ending(epoch)).toMatchObject({ ending: 'fail', error });
  await processEnd(child);
});

it('a program that is killed by a signal fails the task with its name', async () => {
  const bench = await openBench({ commit: true });
  expect(await bench.ending(shell(bench, 'kill -9 $$'))).toMatchObject({ ending: 'fail', error: 'killed by SIGKILL' });
});

it.each([
  [{ command: ['/no/such/program'] }, 'program not found on this node: /no/such/program'],
  [{ command: ['/etc/passwd'] }, 'program cannot be executed on this node: /etc/passwd'],
  [{ command: ['true'], cwd: '/no/such' }, 'the directory /no/such does not exist on this node'],
  [{ command: [] }, 'BAD_METADATA: metadata.command must be a list of strings, the program first'],
  [{ command: ['true'], env: { A: 1 } }, 'BAD_METADATA: metadata.env must be an object of strings'],
])('a program that cannot be started fails the task with the reason: %j', async (metadata, error) => {
  const bench = await openBench({ commit: true });
  const epoch = bench.run('exec', { metadata });
  expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 0, begun: 0, ending: 'fail', error });
});

it('a program has the trace of its job in TRACEPARENT, and never that of its node', async () => {
  const traceparent = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';
  vi.stubEnv('TRACEPARENT', 'of the node');
  onTestFinished(() => void vi.unstubAllEnvs());
  const bench = await openBench({ commit: true });
  const run = (fields: object) => {
    return bench.run('exec', { metadata: { command: ['sh', '-c', 'echo "<$TRACEPARENT>"'] }, ...fields });
  };
  await bench.ending(run({ traceparent }));
  await bench.ending(run({}));
  expect(bench.lines('stdout')).toEqual([`<${traceparent}>`, '<>']);
});

it('lines on descriptor 3 move the cursor, and invalid lines are ignored', async () => {
  const bench = await openBench({ commit: true });
  const epoch = shell(bench, "printf '13\\nhello\\n12\\n99\\n1e1\\n\\n17\\n' >&3; exit 1");
  expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 17, begun: 20, ending: 'fail', error: 'exit 1' });
});

it('a progress line is reported while the program runs', async () => {
  const bench = await openBench({ commit: true });
  const epoch = shell(bench, 'echo 15 >&3; exec sleep 1000');
  expect(await bench.progressed(epoch, 15)).toBe(20);
  bench.executor.release(epoch);
  expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 15, begun: 20, ending: 'release', error: '' });
});

it.each([0, 1])(
  'a program that is stopped has done the points that it reported, whatever its exit code: %i',
  async (code) => {
    const bench = await openBench({ commit: true, stopGraceMs: 600_000 });
    const epoch = shell(bench, `trap "echo 18 >&3; exit ${code}" TERM; echo ready; while :; do sleep 0.01; done`);
    await bench.line('ready');
    bench.executor.release(epoch);
    expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 18, begun: 20, ending: 'release', error: '' });
  },
);

it('a program that is stopped after it reported its last point has completed its task', async () => {
  const bench = await openBench({ commit: true, stopGraceMs: 600_000 });
  const epoch = shell(bench, 'trap "exit 0" TERM; echo 20 >&3; echo ready; while :; do sleep 0.01; done');
  await bench.line('ready');
  await bench.progressed(epoch, 20);
  bench.executor.release(epoch);
  expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 20, begun: 20, ending: 'complete', error: '' });
});

it('a program that ignores SIGTERM is killed with all its processes', async () => {
  const bench = await openBench({ commit: true });
  const epoch = shell(bench, 'trap "" TERM; sleep 1000 & echo "child $!"; wait; while :; do sleep 1000; done');
  const child = Number((await bench.line(/^child/)).split(' ')[1]);
  bench.executor.release(epoch);
  expect(await bench.ending(epoch)).toMatchObject({ ending: 'release' });
  await processEnd(child);
});

/** A child that leaves the group and the tree of the program: its parent has ended. Prints its pid. */
const ESCAPES = 'setsid sh -c \'sleep 1000 & echo "escaped $!"\'';
/** A child that leaves the group and clears its environment. */
const HIDES = 'setsid env -i sh -c \'echo "hidden $$"; exec sleep 1000\' &';

async function escapedOf(bench: Bench): Promise<readonly number[]> {
  const lines = await Promise.all([bench.line(/^escaped/), bench.line(/^hidden/)]);
  return lines.map((line) => Number(line.split(' ')[1]));
}

describe('processes that left the group of their program', needs('setsid', 'process list'), () => {
  const script = `${HIDES} ${ESCAPES}; wait`;

  it.each(['release', 'abort'] as const)('have ended when the task has, after: %s', async (how) => {
    const bench = await openBench({ commit: true });
    const epoch = shell(bench, script);
    const escaped = await escapedOf(bench);
    bench.executor[how](epoch);
    expect(await bench.ending(epoch)).toMatchObject({ ending: 'release' });
    expect(escaped.map(isRunning)).toEqual([false, false]);
  });

  it('have ended when the task has, after its time limit', async () => {
    const bench = await openBench({ commit: true });
    await bench.warmUp('exec', { metadata: { command: ['true'] } });
    const epoch = shell(bench, script, { taskTimeoutMs: LONGER_THAN_STALL_MS });
    const escaped = await escapedOf(bench);
    expect(await bench.ending(epoch)).toMatchObject({ ending: 'fail' });
    expect(escaped.map(isRunning)).toEqual([false, false]);
  });

  it('have ended when the task has, after its program failed', async () => {
    const bench = await openBench({ commit: true });
    const epoch = shell(bench, `${ESCAPES}; exit 1`);
    const child = Number((await bench.line(/^escaped/)).split(' ')[1]);
    expect(await bench.ending(epoch)).toMatchObject({ ending: 'fail' });
    expect(isRunning(child)).toBe(false);
  });

  it('have ended when the task has, after the host was killed', async () => {
    const bench = await openBench({ commit: true });
    const epoch = shell(bench, `${ESCAPES}; wait; sleep 1000`);
    const child = Number((await bench.line(/^escaped/)).split(' ')[1]);
    process.kill(bench.hostStarts()[0] ?? 0, 'SIGKILL');
    expect(await bench.ending(epoch)).toMatchObject({ ending: 'fail' });
    expect(isRunning(child)).toBe(false);
  });

  it('stay after a success: they are services that were started on purpose', async () => {
    const bench = await openBench({ commit: true });
    const epoch = shell(bench, `${ESCAPES} > "$OUT" 2>&1`, { env: { OUT: join(bench.dataDir, 'out') } });
    expect(await bench.ending(epoch)).toMatchObject({ ending: 'complete' });
    await bench.stop();
    const child = Number(readFileSync(join(bench.dataDir, 'out'), 'utf8').split(' ')[1]);
    expect(isRunning(child)).toBe(true);
    process.kill(child, 'SIGKILL');
  });

  it('of another task keep running', async () => {
    const bench = await openBench({ commit: true });
    const [one, other] = [
      shell(bench, `${ESCAPES}; wait; sleep 1000`),
      shell(bench, 'echo "other $$"; exec sleep 1000'),
    ];
    await bench.line(/^escaped/);
    const kept = Number((await bench.line(/^other/)).split(' ')[1]);
    bench.executor.abort(one);
    await bench.ending(one);
    expect(isRunning(kept)).toBe(true);
    bench.executor.abort(other);
    await bench.ending(other);
  });
});

it('idle background processes of a program end with it', needs('/proc'), async () => {
  const bench = await openBench({ commit: true });
  const epoch = shell(bench, 'sleep 1000 & echo "child $!"');
  const child = Number((await bench.line(/^child/)).split(' ')[1]);
  expect(await bench.ending(epoch)).toMatchObject({ ending: 'complete' });
  expect(isRunning(child)).toBe(false);
});

it('at the deadline a program is killed', async () => {
  const bench = await openBench({ commit: true });
  const epoch = shell(bench, 'trap "" TERM; echo "program $$"; while :; do sleep 1000; done');
  const program = Number((await bench.line(/^program/)).split(' ')[1]);
  bench.executor.deadline(inMs(20));
  expect(await bench.ending(epoch)).toMatchObject({ ending: 'release', begun: 20 });
  expect(isRunning(program)).toBe(false);
});

it('when its host is killed a program ends too, and its whole task counts as begun', async () => {
  const bench = await openBench({ commit: true });
  const epoch = shell(bench, 'echo 14 >&3; echo "program $$"; exec sleep 1000');
  const program = Number((await bench.line(/^program/)).split(' ')[1]);
  await bench.progressed(epoch, 14);
  process.kill(bench.hostStarts()[0] ?? 0, 'SIGKILL');
  const error = 'job host was killed by SIGKILL';
  expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 14, begun: 20, ending: 'fail', error });
  await processEnd(program);
  expect(bench.records()).toEqual([]);
});

it('with at-most-once a program starts when its whole task is claimed', async () => {
  const bench = await openBench({ commit: false });
  const epoch = shell(bench, 'echo started', { delivery: 'at-most-once' });
  const other = shell(bench, 'echo other', {});
  await bench.ending(other);
  expect(bench.lines('stdout')).toEqual(['other']);
  bench.commit(epoch, 10, 20);
  expect(await bench.ending(epoch)).toMatchObject({ cursor: 20, begun: 20, ending: 'complete' });
  expect(bench.lines('stdout')).toEqual(['other', 'started']);
});

it.each(['release', 'abort'] as const)('with at-most-once a program does not start after: %s', async (how) => {
  const bench = await openBench({ commit: false });
  const epoch = shell(bench, 'echo started', { delivery: 'at-most-once' });
  bench.executor[how](epoch);
  expect(await bench.ending(epoch)).toMatchObject({ cursor: 10, begun: 10, ending: 'release' });
  expect(bench.lines('stdout')).toEqual([]);
});
