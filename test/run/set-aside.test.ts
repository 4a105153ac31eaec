// @module-tag process
/** What a local `polaris run` keeps across a spot check, an interruption, a moved folder and a clean-up. */
import { mkdirSync, readFileSync, renameSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { lastLine, writeScript } from './calls.ts';
import { polarisIn } from './in-process.ts';

const ONCE = '--delivery=at-most-once';

/** Each letter is a row, and `x` fails, which leaves it uncertain with at-most-once. */
async function send(
  dir: string,
  rows: string,
  flags: readonly string[] = [],
  { input = 'in.txt', program = 'true' } = {},
) {
  writeFileSync(join(dir, input), `${[...rows].join('\n')}\n`);
  writeFileSync(join(dir, 'calls'), '');
  const script = `${program} && printf {} >>calls && test {} != x`;
  const { stderr } = await polarisIn(dir, ['run', '--input', input, '-j', '1', ...flags, '--', script]);
  const calls = [...readFileSync(join(dir, 'calls'), 'utf8')].sort().join('');
  return { calls, stderr, job: /\(job (\S+)\)$/.exec(lastLine(stderr))?.[1] ?? '' };
}

function ran(calls: string, text: RegExp): object {
  return { calls, stderr: expect.stringMatching(text) };
}

test('a repair after a spot check keeps the rows and the options of its job', async () => {
  const dir = testDirectory();
  await send(dir, 'abcx', ['--option', 'taskTimeoutMs=600000']);
  expect(await send(dir, 'a', ['--reuse'])).toMatchObject({ calls: '' });
  expect((await polarisIn(dir, ['runs'])).stdout).toMatch(/stopped, set aside +3 of 4/);
  const { calls, job, stderr } = await send(dir, 'abcd', ['--amend']);
  expect(calls, stderr).toBe('d');
  const { options } = JSON.parse((await polarisIn(dir, ['job', 'show', job, '-o', 'json'])).stdout);
  expect(options).toMatchObject({ taskTimeoutMs: 600_000 });
});

test('the last line names a changed command line for as long as its answers are reused', nightly(), async () => {
  const dir = testDirectory();
  const note = /Verified: .*; reused rows were kept from a job with another command \(/;
  await send(dir, 'ax', [], { program: 'true --lang de' });
  expect(await send(dir, 'ab', ['--amend'], { program: 'true --lang fr' })).toMatchObject(ran('b', note));
  expect(await send(dir, 'abc', ['--reuse'], { program: 'true --lang fr' })).toMatchObject(ran('c', note));
});

test('--reuse takes the rows of the job before an interrupted one', async () => {
  const dir = testDirectory();
  await send(dir, 'abcd');
  await send(dir, 'abcde', ['--option', 'pauseAfter=1']);
  expect(await send(dir, 'abcde', ['--reuse'])).toMatchObject(ran('e', /4 reused/));
});

test('--reuse takes a shorter list with newer answers, and runs the other rows again', async () => {
  const dir = testDirectory();
  const program = 'wc -c <history && echo >>history';
  writeFileSync(join(dir, 'history'), '');
  await send(dir, 'abcd', [], { program, input: 'monday.txt' });
  await send(dir, 'a', [], { program, input: 'tuesday.txt' });
  expect(await send(dir, 'abcde', ['--reuse'], { program, input: 'wednesday.txt' })).toMatchObject(
    ran('bcde', /1 reused/),
  );
});

test('--reuse does not undo an interrupted --again', nightly(), async () => {
  const dir = testDirectory();
  await send(dir, 'abcd');
  const { calls } = await send(dir, 'abcde', ['--again', '--option', 'pauseAfter=1']);
  expect(calls + (await send(dir, 'abcde', ['--reuse'])).calls).toBe('abcde');
});

test('a removed at-most-once run stops --reuse for an input of any name, but not the next list', async () => {
  const dir = testDirectory();
  await send(dir, 'ax', [ONCE]);
  await polarisIn(dir, ['runs', 'remove', '--all']);
  expect(await send(dir, 'ab', [ONCE, '--reuse'], { input: 'fixed.txt' })).toMatchObject(ran('', /RUN_REMOVED/));
  expect(await send(dir, 'c', [ONCE], { input: 'next.txt' })).toMatchObject({ calls: 'c' });
});

test('a removed at-most-once run that had finished stops only --reuse', nightly(), async () => {
  const dir = testDirectory();
  await send(dir, 'a', [ONCE]);
  await polarisIn(dir, ['runs', 'remove', '--all']);
  expect(await send(dir, 'ab', [ONCE, '--reuse'], { input: '2.txt' })).toMatchObject(ran('', /RUN_REMOVED/));
  expect(await send(dir, 'b', [ONCE], { input: '2.txt' })).toMatchObject({ calls: 'b' });
  expect(await send(dir, 'bc', [ONCE, '--reuse'], { input: '3.txt' })).toMatchObject({ calls: 'c' });
});

test('the last line names the rows that a spot check has sent, and those before a spot check', nightly(), async () => {
  const dir = testDirectory();
  await send(dir, 'abcd', [ONCE, '--option', 'pauseAfter=1']);
  await send(dir, 'zd', [ONCE]);
  expect(await send(dir, 'abcd', [ONCE])).toMatchObject(ran('bcd', /had done 1 of these rows before \(/));
  expect(await send(dir, 'abce', [ONCE])).toMatchObject(ran('abce', /had done 3 of these rows before \(/));
});

test('a program with an absolute path finds its job in a moved folder', async () => {
  const top = testDirectory();
  const [before, after] = [join(top, 'before'), join(top, 'after')];
  mkdirSync(before);
  await send(before, 'ax', [ONCE, '--option', 'pauseAfter=1'], { program: writeScript(before, 'mail', 'true') });
  renameSync(before, after);
  const program = join(after, 'mail');
  expect(await send(after, 'ax', [ONCE], { program })).toMatchObject(ran('', /--amend/));
  expect(await send(after, 'ax', [ONCE, '--amend'], { program })).toMatchObject({ calls: 'x' });
});

test('an unfinished run is refused once a file that an answer names has other content', async () => {
  const dir = testDirectory();
  const program = 'f=part; test {} = a && echo {} >$f.wav && echo $f.wav';
  const speak = (...flags: string[]) => send(dir, 'ax', flags, { program });
  await speak();
  utimesSync(join(dir, 'part.wav'), 0, new Date(Date.now() + 60_000));
  expect((await speak()).stderr).toContain('Continuing');
  writeFileSync(join(dir, 'part.wav'), 'b\n');
  expect((await speak()).stderr).toMatch(/part\.wav is gone or overwritten.*--amend.*--again/);
  await speak('--amend');
  expect((await speak()).stderr).toContain('Continuing');
});
