// @module-tag process
/** `polaris run --url`: which job a repeated command finds, and what it does with it. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { type Ran, run } from '../cli/fake-io.ts';
import { shareCluster, voters } from '../cluster/harness.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { lastLine, writeScript } from './calls.ts';

const fixture = shareCluster(voters(2, ['n1']));
const clientOf = (namespace?: string) =>
  new PolarisClient({ urls: [fixture().cluster.url('n1')], namespace, onWarning: () => {} });

/** A program that notes each line that it gets, and prints it. `before` may end it earlier. */
function program(before = '') {
  const dir = testDirectory();
  const log = join(dir, 'log');
  const write = (text: string) => writeScript(dir, 'work', `cd ${dir}; echo $1 >> log; ${text}\necho "<$1>"`);
  const path = write(before);
  return {
    dir,
    write,
    calls: () => (existsSync(log) ? readFileSync(log, 'utf8').split('\n').sort().join('') : ''),
    run: (
      flags: readonly string[] = [],
      { lines = 'a\nb\nc\n', interrupt = new AbortController().signal } = {},
    ): Promise<Ran> =>
      run(['run', ...flags, '--', path], {
        client: clientOf(flags.includes('--namespace') ? flags[flags.indexOf('--namespace') + 1] : undefined),
        environment: { POLARIS_URL: fixture().cluster.url('n1') },
        stdin: Readable.from([Buffer.from(lines)]),
        interrupt,
      }),
  };
}

const ALL = '<a>\n<b>\n<c>\n';
const idIn = ({ stderr }: Ran): string => /\(job (\S+)\)$/.exec(lastLine(stderr))?.[1] ?? stderr;

test('a failed row leaves the others printed, and only it runs again after a repair of the script and --amend', async () => {
  const work = program('test $1 != b || { echo no mailbox >&2; exit 1; }');
  const failed = await work.run();
  expect(failed).toMatchObject({ exit: 3, stdout: '<a>\n<c>\n', stderr: expect.stringContaining('no mailbox') });
  expect(lastLine(failed.stderr)).toMatch(/^Incomplete: 2 of 3 points done, 1 failed/);
  work.write('');
  expect(await work.run()).toMatchObject({ exit: 1, stderr: expect.stringMatching(/work has changed.*--amend/) });
  const repaired = await work.run([
    '--amend',
    '-j',
    '3',
    '--option',
    'taskTimeoutMs=9000',
    '--option',
    'maxAttempts=5',
  ]);
  expect(repaired).toMatchObject({ exit: 0, stdout: ALL });
  expect([work.calls(), idIn(repaired)]).toEqual(['abbc', idIn(failed)]);
  expect(lastLine(repaired.stderr)).toContain('--amend kept the rows from before a change of');
  const { controls, options } = await clientOf().show(idIn(failed));
  expect([controls.parallel, options.taskTimeoutMs, options.maxAttempts]).toEqual([3, 9_000, 5]);
});

test('the link of a job names a node that has answered', async () => {
  const [dead, living] = ['http://127.0.0.1:1', fixture().cluster.url('n1')];
  const { stderr } = await run(['run', '--start', '0', '--end', '1', '--', 'echo', '{point}'], {
    client: new PolarisClient({ urls: [dead, living], onWarning: () => {} }),
    environment: { POLARIS_URL: `${dead},${living}` },
  });
  expect(stderr).toContain(`Started: ${living}/`);
});

test('-j runs more programs for ranges than there are slots', async () => {
  // None ends before all have begun.
  const work = program('until test $(wc -l < log) -ge 9; do sleep 0.02; done');
  const range = ['--start', '0', '--end', '9', '-j', '9'];
  const ran = await run(['run', ...range, '--', join(work.dir, 'work'), '{start}'], {
    client: clientOf(),
    environment: { POLARIS_URL: fixture().cluster.url('n1') },
  });
  expect([ran.exit, work.calls()]).toEqual([0, '012345678']);
});

test('with --reuse, a finished command runs nothing until --again, whose job is then the one that it prints', async () => {
  const work = program();
  const first = await work.run();
  const kept = await work.run(['--reuse']);
  expect(kept).toMatchObject({ exit: 0, stdout: ALL, stderr: expect.stringMatching(/^NOTHING RAN/) });
  work.write('echo new');
  const again = await work.run(['--again']);
  const stored = await work.run(['--reuse']);
  expect([stored.stdout, work.calls()]).toEqual(['new\n<a>\nnew\n<b>\nnew\n<c>\n', 'aabbcc']);
  expect(idIn(stored)).toBe(idIn(again));
  expect(idIn(again)).not.toBe(idIn(first));
});

test('another input, and another namespace, have jobs of their own; an empty input is no error', async () => {
  const work = program();
  expect(await work.run([], { lines: 'a\n' })).toMatchObject({ exit: 0, stdout: '<a>\n' });
  expect(await work.run(['--namespace', 'team'], { lines: 'a\n' })).toMatchObject({ exit: 0, stdout: '<a>\n' });
  expect(await work.run([], { lines: '' })).toMatchObject({ exit: 0, stdout: '' });
  expect(work.calls()).toBe('aa');
});

test('Ctrl-C pauses the job, the same command resumes it, and --again cancels it', async () => {
  const work = program('until test -e go; do sleep 0.02; done');
  const interrupted = async (flags: readonly string[]): Promise<string> => {
    const [ctrlC, before] = [new AbortController(), work.calls()];
    const running = work.run(['-j', '1', ...flags], { interrupt: ctrlC.signal });
    await expect.poll(work.calls).not.toBe(before);
    ctrlC.abort();
    const ran = await running;
    expect(ran.exit).toBe(130);
    expect((await clientOf().show(idIn(ran))).state).toBe('paused');
    return idIn(ran);
  };
  const [first, second] = [await interrupted([]), await interrupted(['--again'])];
  expect((await clientOf().show(first)).state).toBe('cancelled');
  writeFileSync(join(work.dir, 'go'), '');
  const ended = await work.run();
  expect([ended.exit, ended.stdout, idIn(ended)]).toEqual([0, ALL, second]);
});

test('uncertain points are not repeated, and are no success', async () => {
  const work = program('test $1 != b || exit 1');
  for (const _ of [1, 2]) {
    const { exit, stdout, stderr } = await work.run(['--delivery', 'at-most-once', '-j', '1']);
    expect([exit, stdout, work.calls()]).toEqual([3, '<a>\n<c>\n', 'abc']);
    expect(stderr).toMatch(/--uncertain.*^Incomplete: 2 of 3 points done, 1 uncertain/ms);
    expect(stderr).not.toMatch(/NOTHING RAN|--again/);
  }
});

test('code that --amend has accepted is not refused again, and the advised retry runs the uncertain row with it', async () => {
  const file = join(testDirectory(), 'f.mjs');
  const io = { client: clientOf(), environment: { POLARIS_URL: fixture().cluster.url('n1') } };
  const start = (code: string, ...flags: string[]) => {
    writeFileSync(file, `export default (point) => { ${code} };`);
    return run(['run', file, ...'--start 0 --end 2 --delivery at-most-once -j 1'.split(' '), ...flags], io);
  };
  await start("if (point === 1) throw new Error('bug'); return 'old';");
  expect((await start("return 'new';")).exit).toBe(1);
  expect((await start("return 'new';", '--amend')).exit).toBe(3);
  expect((await start("return 'newer';")).exit).toBe(1);
  const repeated = await start("return 'new'; /* a comment */");
  expect(repeated.exit, repeated.stderr).toBe(3);

  const retry = /only after: polaris (job retry .* --code .*)/.exec(repeated.stderr)?.[1] ?? repeated.stderr;
  expect((await run(retry.split(' '), io)).exit).toBe(0);
  expect((await run(['job', 'wait', idIn(repeated)], io)).exit).toBe(0);
  expect((await run(['job', 'result', idIn(repeated)], io)).stdout).toMatch(/old.*new/s);
});

test('a finished at-most-once run is refused, even if the command leaves out the delivery', async () => {
  const work = program();
  await work.run(['--delivery', 'at-most-once']);
  expect((await work.run()).stderr).toMatch(/would repeat its effects; nothing ran.*--again.*--run-name/);
});

test('neither Ctrl-C nor the same command lets a job start before the one that it follows', async () => {
  const request = {
    name: 'exec',
    start: 0,
    end: 1,
    metadata: { command: ['true'] },
    options: { at: Date.now() + 3_600_000 },
  };
  const before = await clientOf().submit(request);
  const work = program();
  for (const _ of [1, 2]) {
    const ctrlC = new AbortController();
    const running = work.run(['--after', before.id, '--title', `call ${_}`], { interrupt: ctrlC.signal });
    await expect.poll(async () => (await clientOf().list({ limit: 1 }))[0]?.title).toBe(`call ${_}`);
    ctrlC.abort();
    expect((await running).stderr).toContain('The job goes on');
  }
  expect([(await clientOf().list({ limit: 1 }))[0]?.state, work.calls()]).toEqual(['pending', '']);
});

test('a job that pauses at its first failures goes on past them when they are tolerated', async () => {
  const work = program('test $1 = last || exit 1');
  const lines = `${'x\n'.repeat(25)}last\n`;
  expect(await work.run(['-j', '1'], { lines })).toMatchObject({
    exit: 7,
    stdout: '',
    stderr: expect.stringContaining('tolerate=100%'),
  });
  expect(await work.run(['--option', 'tolerate=100%'], { lines })).toMatchObject({ exit: 3, stdout: '<last>\n' });
});

test('after --timeout the job goes on', async () => {
  const { exit, stderr } = await program().run(['--at', '2999-01-01', '--timeout', '0.1s']);
  expect([exit, lastLine(stderr)]).toEqual([6, expect.stringMatching(/^The job goes on/)]);
});

test('a dry run runs nothing, and does not count as the run', async () => {
  const work = program();
  expect(await work.run(['--dry-run'])).toMatchObject({ exit: 0, stdout: expect.stringContaining('work b\n') });
  expect([work.calls(), (await work.run()).stdout]).toEqual(['', ALL]);
});

test('a command that keeps answers and whose last job a user has deleted needs --again, and prints no older result', async () => {
  const REFUSED = { exit: 1, stdout: '', stderr: expect.stringMatching(/its last job was deleted.*--again/s) };
  for (const flags of [['--reuse'], ['--run-name', 'deleted']]) {
    const work = program();
    const first = idIn(await work.run(flags));
    const again = async () => idIn(await work.run([...flags, '--again']));
    await clientOf().deleteJob(await again());
    expect(await work.run(flags)).toMatchObject(REFUSED);
    const last = await again();
    await clientOf().deleteJob(first);
    expect(await work.run(flags)).toMatchObject({ exit: 0, stdout: ALL });
    await clientOf().deleteJob(last);
    expect([await work.run(flags), work.calls()]).toMatchObject([REFUSED, 'aaabbbccc']);
  }
  const fresh = program();
  await clientOf().deleteJob(idIn(await fresh.run(['--again'])));
  expect([await fresh.run(['--reuse']), fresh.calls()]).toMatchObject([REFUSED, 'abc']);
});

test('--reuse is refused for a new input once the job with the rows was deleted', nightly(), async () => {
  const work = program();
  const reuse = (lines: string) => work.run(['--reuse'], { lines });
  const [first, second] = [idIn(await reuse('a\n')), idIn(await reuse('a\nb\n'))];
  for (const id of [second, first]) {
    await clientOf().deleteJob(id);
    expect(await reuse('a\nb\nc\n')).toMatchObject({ exit: 1, stderr: expect.stringContaining('--again') });
  }
  await work.run(['--again']);
  expect([(await reuse('a\nb\nc\nd\n')).exit, work.calls()]).toEqual([0, 'aabbcd']);
});

test(
  '--reuse is refused for an input of a new name once the last at-most-once job was deleted',
  nightly(),
  async () => {
    const work = program();
    const day = (lines: string, ...flags: readonly string[]) => {
      const file = join(work.dir, `day-${lines.length}.csv`);
      writeFileSync(file, `letter\n${[...lines].join('\n')}\n`);
      return work.run(['--input', file, '--delivery', 'at-most-once', ...flags], { lines: '' });
    };
    const first = idIn(await day('a', '--reuse'));
    await clientOf().deleteJob(idIn(await day('ab', '--reuse')));
    expect(await day('abc', '--reuse')).toMatchObject({ exit: 1, stderr: expect.stringContaining('was deleted') });
    expect([(await day('abc', '--again')).exit, work.calls()]).toEqual([0, 'aabbc']);
    await clientOf().deleteJob(first);
    expect([(await day('abcd', '--reuse')).exit, work.calls()]).toEqual([0, 'aabbcd']);
  },
);

test('the result of a done job without rows is an empty table', async () => {
  const url = fixture().cluster.url('n1');
  const answer = await fetch(`${url}/v1/jobs?waitMs=60000`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': 'no-rows' },
    body: JSON.stringify({ name: 'exec', start: 0, end: 1, metadata: { command: ['true'] } }),
  });
  expect([answer.status, await answer.json()]).toMatchObject([201, { state: 'done' }]);
  const result = await fetch(`${url}${answer.headers.get('location')}/result`, { headers: { accept: 'text/csv' } });
  expect([result.status, await result.text()]).toEqual([200, '']);
});

test('a command whose job was evicted runs anew, unless it has effects', async () => {
  const [work, mail] = [program(), program()];
  const once = ['--delivery', 'at-most-once'];
  const ids = [idIn(await work.run()), idIn(await work.run()), idIn(await mail.run(once))];
  await work.run([], { lines: 'x\n' });
  await clientOf().setLimits({ finishedJobs: 1 });
  for (const id of ids) await expect.poll(async () => (await clientOf().show(id)).deleted).toBe(true);
  expect(await mail.run(once)).toMatchObject({ exit: 1, stderr: expect.stringMatching(/has run before.*--again/) });
  const anew = await work.run();
  expect([anew.stdout, work.calls(), mail.calls()]).toEqual([ALL, 'aaabbbcccx', 'abc']);
  expect(ids).not.toContain(idIn(anew));
});
