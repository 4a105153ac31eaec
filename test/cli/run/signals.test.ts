// @module-tag process
/** How a local `polaris run` stops, and what the next call repeats. */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { Call, lastLine, writeScript } from '../../run/calls.ts';
import { needs, WITHOUT_PROC } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';

const linesUpTo = (count: number): string => Array.from({ length: count }, (_, at) => `${at + 1}\n`).join('');

test('a first signal lets the running program end, a second does not, and none fails a point', async () => {
  const dir = testDirectory();
  const [log, gate] = [join(dir, 'log'), join(dir, 'gate')];
  writeScript(dir, 'work', 'echo $1 >> log; while test -e gate; do sleep 0.02; done; echo $1');
  const begun = (): string => (existsSync(log) ? readFileSync(log, 'utf8') : '');
  const call = () =>
    new Call(dir, [process.execPath, PROGRAM, 'run', '-j', '1', '--', './work'], { stdin: linesUpTo(10_000) });
  const signalInProgram = async (signal: NodeJS.Signals): Promise<Call> => {
    writeFileSync(gate, '');
    const [before, running] = [begun(), call()];
    await running.until(() => begun() !== before);
    void running.signalGroup(signal);
    await running.until(() => running.stderr.includes('Stopping'));
    return running;
  };

  const clean = await signalInProgram('SIGINT');
  rmSync(gate);
  const { exit, stderr } = await clean.ended;
  const done = begun().split('\n').length - 1;
  // The command dies by the signal, so that a shell loop around it ends too.
  expect(clean.process.signalCode).toBe('SIGINT');
  expect([exit, lastLine(stderr)]).toEqual([130, expect.stringContaining(`Stopped: ${done} of 10,000 points done`)]);
  // The request for the result was waiting, and its end is no fault.
  const logs = readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('node.log'));
  expect(logs.map((path) => readFileSync(join(dir, path), 'utf8')).join('')).not.toContain('http-fault');

  const abrupt = await signalInProgram('SIGTERM');
  expect(await abrupt.signalGroup('SIGINT')).toMatchObject({
    exit: 130,
    stderr: expect.stringMatching(/\nStopped at once, .* cut off; the same command continues.\n$/),
  });

  const hungUp = await signalInProgram('SIGHUP');
  expect(begun()).toBe(`${linesUpTo(done + 1)}${done + 1}\n`);
  rmSync(gate);
  expect(await hungUp.ended).toMatchObject({ exit: 129, stderr: expect.not.stringContaining('failed') });

  const piped = call();
  piped.process.stdout.destroy();
  expect(await piped.ended).toMatchObject({ exit: 141, stderr: expect.stringMatching(/stdout is closed.\nStopped: /) });
});

test.each([
  ['at-least-once', 'Cut off, so'],
  ['at-most-once', 'Cut off and uncertain, so'],
])('after SIGTERM to all processes, the last lines name the row that was cut off: %s', async (delivery, opening) => {
  const dir = testDirectory();
  const waits = 'trap "echo cleaned >&2; exit 0" TERM; sh -c "echo pids $PPID $$ >&2; exec sleep 1000" & wait';
  writeScript(dir, 'work', `test $1 = short && exec echo done; ${waits}`);
  const words = [process.execPath, PROGRAM, 'run', '-j', '1', '--delivery', delivery, '--', './work'];
  const call = new Call(dir, words, { stdin: 'short\nlecture\nlater\n' });
  await call.until(() => /pids \d+ \d+\n/.test(call.stderr) && call.stdout === 'done\n');
  const [, host, program] = /pids (\d+) (\d+)/.exec(call.stderr) ?? [];
  for (const pid of [Number(host), -Number(program)]) process.kill(pid, 'SIGTERM');
  const { exit, stderr } = await call.signalGroup('SIGTERM');
  expect(exit).toBe(143);
  expect(stderr).toContain('\ncleaned\n');
  expect(stderr).toContain(`${opening} any files of this point may be half written:\n  lecture (row 2)\n`);
  expect(lastLine(stderr)).toMatch(/^Stopped: 1 of 3/);
  expect(lastLine(stderr)).toMatch(
    delivery === 'at-most-once' ? /done, 1 uncertain, 1 left;/ : /done, 1 cut off, 1 left;/,
  );
});

test('a short program that exits with 0 at the SIGTERM of its run is not done', async () => {
  const dir = testDirectory();
  writeScript(dir, 'work', 'until test -s run; do sleep 0.01; done; kill -TERM $(cat run)');
  const call = new Call(dir, [process.execPath, PROGRAM, 'run', '--', './work'], { stdin: 'alpha\n' });
  writeFileSync(join(dir, 'run'), String(call.process.pid));
  expect(await call.ended).toMatchObject({ exit: 143, stderr: expect.stringContaining('0 of 1') });
});

test('SIGUSR1 opens no debugger, and a program that leaves at it with 0 is not done', async () => {
  const dir = testDirectory();
  writeScript(dir, 'work', 'until test -s run; do sleep 0.01; done; kill -USR1 $PPID $(cat run)');
  const call = new Call(dir, [process.execPath, PROGRAM, 'run', '--', './work'], { stdin: 'alpha\n' });
  writeFileSync(join(dir, 'run'), String(call.process.pid));
  expect(await call.ended).toMatchObject({ exit: 143, stderr: expect.stringContaining('0 of 1') });
  expect(call.stderr).not.toMatch(/debugger|inspector/i);
});

test('a run goes on after a SIGUSR1 that only its command gets', async () => {
  const dir = testDirectory();
  writeScript(dir, 'work', 'until test -s run; do sleep 0.01; done; kill -USR1 $(cat run)');
  const call = new Call(dir, [process.execPath, PROGRAM, 'run', '-j', '1', '--', './work'], { stdin: 'a\nb\n' });
  writeFileSync(join(dir, 'run'), String(call.process.pid));
  expect(await call.ended).toMatchObject({ exit: 0, stderr: expect.not.stringMatching(/debugger|inspector/i) });
});

test('the children of a shell have their grace where no process can be seen', needs('hidden /proc'), async () => {
  const dir = testDirectory();
  writeScript(
    dir,
    'child',
    `trap 'sleep 0.5; echo cleaned >&2; exit' TERM; sh -c 'kill -TERM -$GROUP; sleep 1000' & wait`,
  );
  writeScript(dir, 'work', 'trap "kill -TERM $PPID $RUN; exit" TERM; GROUP=$$ ./child & wait');
  const run = ['sh', '-c', 'RUN=$$ exec "$@"', 'sh', process.execPath, PROGRAM, 'run', '--', './work'];
  const call = new Call(dir, [WITHOUT_PROC, '--without-ps', ...run], { stdin: 'alpha\n' });
  expect(await call.ended).toMatchObject({ exit: 143, stderr: expect.stringContaining('cleaned\n') });
});
