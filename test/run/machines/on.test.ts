// @module-tag process
/** `polaris run --on`, with prefixes that stay on this machine. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { availableCores } from '../../../src/base/system/available-cores.ts';
import { needs } from '../../support/needs.ts';
import { isRunning } from '../../support/processes.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { nightly } from '../../support/tiers.ts';
import { Call, lastLine, writeScript } from '../calls.ts';

const on = (...prefixes: string[]): string[] => prefixes.flatMap((prefix) => ['--on', prefix]);
const onlyOn = (...prefixes: string[]): string[] => [...on(...prefixes), '--slots', '0'];

function project() {
  const top = testDirectory();
  const [dir, bin, temporary] = [join(top, 'home/work'), join(top, 'bin'), join(top, 'tmp')];
  for (const folder of [dir, bin, temporary]) mkdirSync(folder, { recursive: true });
  writeScript(bin, 'polaris', `TMPDIR=${temporary} WORKER=$$ exec ${process.execPath} ${PROGRAM} "$@"`);
  return {
    ...{ dir, bin },
    run: (words: readonly string[], stdin = 'a\nb\nc\n', variables: readonly string[] = []) =>
      new Call(dir, ['env', ...variables, process.execPath, PROGRAM, 'run', ...words], { bin, stdin }),
    write: (name: string, text: string) => writeFileSync(join(dir, name), text),
    read: (name: string) => (existsSync(join(dir, name)) ? readFileSync(join(dir, name), 'utf8') : ''),
    leftFiles: () => readdirSync(temporary),
    /** Returns a prefix behind which the folder of the command is missing, until the script makes another one. */
    elsewhere: (script = 'true') => `unshare -m sh -c 'cd /; mount -t tmpfs none ${top}/home; ${script}; exec "$@"' sh`,
  };
}

test('programs use the slots of all machines, and only named variables, results and output travel', async () => {
  const { run, leftFiles } = project();
  const machine = (slots: number) => `env -u COLOUR -u OTHER -u TZ POLARIS_SLOTS=${slots}`;
  const script =
    'touch at.{}; until test $(ls at.* | wc -l) = 3; do sleep 0.02; done; echo {} $COLOUR $(printenv OTHER) $(date +%z)';
  const words = ['--env', 'COLOUR', '--', `${script}; echo said {} >&2`];
  const prefixes = onlyOn(machine(1), `printf Welcome; ${machine(2)}`);
  const first = await run([...prefixes, ...words], undefined, ["COLOUR=it's red", 'OTHER=x', 'TZ=JST-9']).ended;
  expect(first).toMatchObject({ exit: 0, stdout: "a it's red +0900\nb it's red +0900\nc it's red +0900\n" });
  expect(first.stderr.match(/^said .$/gm)).toHaveLength(3);
  expect(first.stderr).toContain('a banner on stdout was skipped: Welcome');
  expect(first.stderr).not.toContain('copied back');
  expect(leftFiles()).toEqual([]);
  expect(
    await run([...onlyOn('false'), '--reuse', ...words.slice(2)], undefined, ["COLOUR=it's red"]).ended,
  ).toMatchObject({ exit: 0, stdout: first.stdout });
});

test('megabytes of input and results pass the channel unchanged', nightly(), async () => {
  const text = Array.from({ length: 3_000 }, (_, at) => `${`${at} `.repeat(800)}.\n`).join('');
  const { exit, stdout } = await project().run([...onlyOn('env'), 'stdin=text', '--', 'cat'], text).ended;
  expect([exit, stdout === text]).toEqual([0, true]);
});

test('a run without a usable machine ends, and names each prefix with its cause', async () => {
  const { run, bin, leftFiles } = project();
  const scripts = {
    bare: ['PATH=/nowhere; "$@"', 'polaris is not on the PATH there'],
    newer: ['echo polaris-worker 99; cat', 'it has another version of polaris, 99 instead of'],
    locked: ['echo "Permission denied (publickey)." >&2; exit 255', 'the login was refused'],
    asking: ['printf "Password: " >&2; read word', 'it asks for a password'],
    chatty: ['yes', 'its banner on stdout does not end'],
    down: ['echo No route to host >&2; exit 255', 'it ended (exit 255): No route to host; trying again'],
    deaf: ['"$@" </dev/null', 'it ended (exit 1): the prefix must pass stdin on'],
    plain: ['unset MODEL; "$@"', 'it lacks MODEL, which the code reads (add --env MODEL)'],
    small: [`PATH=/nowhere; shift; ${bin}/polaris "$@"`, 'it has no program cat'],
  } as const;
  for (const [name, [script]] of Object.entries(scripts)) writeScript(bin, name, script);
  const words = [...onlyOn(...Object.keys(scripts)), '--', 'cat $MODEL {}'];
  const { exit, stderr } = await run(words, undefined, ['MODEL=m']).ended;
  for (const [name, [, cause]] of Object.entries(scripts)) expect(stderr).toContain(`--on ${name}: ${cause}`);
  expect([exit, lastLine(stderr), leftFiles()]).toEqual([5, expect.stringContaining('NO_WORKER'), []]);
});

test(
  'machines without a Python package fail no row, even if this one is among them',
  nightly(needs('python3')),
  async () => {
    const { run, write, bin } = project();
    writeFileSync(join(bin, 'heavy.py'), 'import glob, time\nwhile len(glob.glob("at.*")) < 3: time.sleep(0.02)');
    const arrives = 'import os\nos.system("touch at.$WORKER")';
    write('f.py', `${arrives}\nimport heavy\ndef f(point):\n    return {"n": point}`);
    const words = ['./f.py:f', '--start', '0', '--end', '9', '-o', 'csv', '--slots', '1'];
    const { exit, stdout, stderr } = await run([...words, ...on('env', `env POLARIS_SLOTS=1 PYTHONPATH=${bin}`)]).ended;
    expect([exit, stdout.trim().split('\n').length]).toEqual([0, 10]);
    expect(stderr).toMatch(/--on env: the code cannot be set up there: .*heavy/);
  },
);

test('a machine on which a script misses its program fails no row', nightly(), async () => {
  const { run, dir } = project();
  writeScript(dir, 'work', 'touch at.$TOOL; until test -e at.missing; do sleep 0.02; done; $TOOL $1');
  const ended = await run([...onlyOn('env TOOL=missing', 'env TOOL=echo POLARIS_SLOTS=1'), '--', './work']).ended;
  expect(ended).toMatchObject({ exit: 0, stdout: 'a\nb\nc\n' });
  expect(ended.stderr).toMatch(/TOOL=missing': its first calls lack a program or a package: .*missing/);
});

const READERS = {
  'f.js': `import fs from 'node:fs';
    export default () => ({ text: fs.existsSync('settings') ? fs.readFileSync('settings', 'utf8') : 'default' });`,
  'f.py:f': `import pathlib, parts.empty\nfile = pathlib.Path(__file__).parent / "settings"
def f(point):\n    return {"text": file.read_text() if file.exists() else "default"}`,
};

test.for(Object.entries(READERS))(
  'no answer comes from a machine on which a function finds other files: %s',
  nightly(needs('python3', 'mount')),
  async ([entry, source]) => {
    const { run, write, dir, elsewhere } = project();
    write(entry.replace(/:.*/, ''), source);
    write('settings', 'new');
    mkdirSync(join(dir, 'parts'));
    write('parts/empty.py', '');
    const having = (text: string) => elsewhere(`mkdir ${dir}; printf ${text} > ${dir}/settings`);
    const words = [`./${entry}`, '--start', '0', '--end', '4'];
    const refused = await run([...words, ...onlyOn(elsewhere(), having('old'))]).ended;
    expect(refused).toMatchObject({ exit: 5, stdout: '' });
    for (const how of ['function reads, is missing', 'job may read, differs'])
      expect(refused.stderr).toContain(`settings, which the ${how} there (--code DIR`);
    const equal = await run([...words, ...onlyOn(having('new'))]).ended;
    expect([equal.exit, equal.stdout.match(/new/g)?.length]).toEqual([0, 4]);
    expect(equal.stderr).not.toContain('has changed');
    write('settings', 'newer');
    expect((await run(words).ended).stdout.match(/newer/g)).toHaveLength(4);
  },
);

test(
  'a program needs its folder, its script and the files of its rows, or --code',
  nightly(needs('mount')),
  async () => {
    const { run, write, dir, bin, elsewhere } = project();
    for (const folder of [dir, bin]) writeScript(folder, 'show', 'cat $1; test -e library');
    write('a', 'text');
    const copy = `mkdir ${dir}; cp ${bin}/show ${dir}`;
    write('library', 'new');
    const stale = elsewhere(`${copy}; printf text > ${dir}/a; printf old > ${dir}/library`);
    const prefixes = onlyOn(elsewhere(), elsewhere(copy), stale, elsewhere(`${copy}; echo >> ${dir}/show`));
    const { stderr } = await run([...prefixes, '--', './show'], 'a\n').ended;
    expect(stderr).toContain(`it has no folder ${dir} (--code DIR`);
    expect(stderr).toContain('a, which the job names, is missing there');
    expect(stderr).toContain('show, which the job names, differs there');
    expect(stderr).toContain('library, which the job may read, differs there');
    const equal = await run([...onlyOn(stale.replace('printf old', 'printf new')), '--', './show'], 'a\n').ended;
    expect(equal).toMatchObject({ exit: 0, stderr: expect.stringMatching(/files are NOT copied back.*\nVerified/) });
    const sent = run([...onlyOn(elsewhere()), '--code', '.', '--', './show'], 'a\n');
    expect(await sent.ended).toMatchObject({ exit: 0, stdout: 'text' });
  },
);

test(
  'a file that the job does not mention only causes a warning, unless it is hidden',
  nightly(needs('mount')),
  async () => {
    const { run, write, dir, elsewhere } = project();
    for (const name of ['notes.txt', '.env', 'a.csv']) write(name, 'new');
    const having = (name: string) => elsewhere(`mkdir ${dir}; printf old > ${dir}/${name}`);
    const echoed = await run([...onlyOn(elsewhere(), having('notes.txt'), having('.env')), '--', 'echo'], 'x\n').ended;
    expect(echoed).toMatchObject({ exit: 0, stdout: 'x\n' });
    expect(echoed.stderr).toContain(`the files of ${dir} are missing there. It is used`);
    expect(echoed.stderr).toContain('.env, which the job may read, differs there');
    expect(echoed.stderr.match(/It is used/g)).toHaveLength(2);
    const read = await run([...onlyOn(elsewhere(), having('a.csv')), '--', 'cat *.csv; echo'], 'x\n').ended;
    expect(read).toMatchObject({ exit: 5, stderr: expect.stringContaining('and the job may read a.csv') });
    expect(read.stderr).toContain('a.csv, which the job may read, differs there');
  },
);

test('a missing home and a banner that looks like a prompt are no obstacle', nightly(), async () => {
  const { run, bin, write } = project();
  write('homeless.cjs', "require('os').homedir = () => { throw new Error('uv_os_homedir returned ENOENT'); };");
  const first = 'if mkdir tried 2>/dev/null; then echo Change your password soon >&2; exit 255; fi';
  const worker = 'env -u HOME NODE_OPTIONS="--require $PWD/homeless.cjs" "$@"';
  writeScript(bin, 'login', `${first}; printf "Reset a password at: "; ${worker}`);
  expect(await run([...onlyOn('login'), '--', 'echo']).ended).toMatchObject({ exit: 0, stdout: 'a\nb\nc\n' });
});

test('no row is done whose file would be removed with its worker', needs('mount'), async () => {
  const { run, write, elsewhere } = project();
  write('f.js', "import { execSync } from 'node:child_process'; export default () => void execSync('touch out');");
  const ended = await run(['./f.js', '--start', '0', '--end', '1', ...onlyOn(elsewhere())]).ended;
  expect(ended).toMatchObject({ exit: 5, stderr: expect.stringContaining('into which the code writes out') });
});

/** Resolves while the row b waits, behind a finished one. */
async function heldRun(prefix = 'env') {
  const made = project();
  const waits = 'trap "exit 0" TERM; sh -c "echo $$ $PPID $WORKER > pids; exec sleep 1000" & wait';
  writeScript(made.dir, 'work', `echo $1 >> log; if test $1 = b -a -e gate; then ${waits}; fi; echo $1`);
  made.write('gate', '');
  const words = ['-j', '1', '--', './work'];
  const call = made.run([...onlyOn(prefix), ...words]);
  await call.until(() => made.read('pids').endsWith('\n') && call.stdout === 'a\n');
  rmSync(join(made.dir, 'gate'));
  const [program, host, worker] = made.read('pids').split(' ').map(Number) as [number, number, number];
  return { ...made, call, words, program, host, worker };
}

test(
  'SIGTERM to all processes, twice, keeps the finished row and repeats the cut one without --on',
  nightly(),
  async () => {
    const { call, program, host, worker, run, words, read, leftFiles } = await heldRun();
    for (const pid of [host, -program, worker, Number(call.process.pid)]) process.kill(pid, 'SIGTERM');
    await call.until(() => call.stderr.includes('Stopping'));
    call.process.kill('SIGTERM');
    expect(await call.ended).toMatchObject({ exit: 143, stderr: expect.stringContaining('Stopped: 1 of 3') });
    expect(leftFiles()).toEqual([]);
    expect(await run(words).ended).toMatchObject({ exit: 0, stdout: 'a\nb\nc\n' });
    expect(read('log')).toBe('a\nb\nb\nc\n');
  },
);

test(
  'after the SIGCONT of Slurm, a program that exits with 0 long before its host gets SIGTERM is not done',
  nightly(),
  async () => {
    const { call, program, host, worker } = await heldRun();
    process.kill(host, 'SIGCONT');
    process.kill(-program, 'SIGTERM');
    // This lag is the fault, and longer than a verdict waits without SIGCONT.
    await sleep(300);
    for (const pid of [host, worker]) process.kill(pid, 'SIGTERM');
    expect(await call.ended).toMatchObject({ exit: 0, stdout: 'a\nb\nc\n' });
  },
);

test('text on stdout after the greeting is named as the cause', nightly(), async () => {
  const { call, write } = await heldRun('(until test -e talk; do sleep 0.02; done; echo You have new mail) & env');
  write('talk', '');
  await call.until(() => call.stderr.includes('trying again'));
  await call.kill();
  expect(call.stderr).toContain('something else writes to its stdout');
});

test('a prefix whose worker has ended is started again', async () => {
  const { call, program, host, worker } = await heldRun();
  for (const pid of [worker, host, -program]) process.kill(pid, 'SIGUSR1');
  expect(await call.ended).toMatchObject({ exit: 0, stdout: 'a\nb\nc\n' });
  expect(call.stderr).toContain('--on env: it got SIGUSR1; trying again');
});

test.each(['command', 'worker'])('kill -9 of the %s leaves no process and no file of the worker', async (victim) => {
  const { call, program, host, worker, leftFiles } = await heldRun();
  if (victim === 'worker') process.kill(worker, 'SIGKILL');
  await call.kill();
  const left = () => [...[program, host, worker].filter(isRunning), ...leftFiles()];
  await expect.poll(left).toEqual([]);
});

test('--on slurm starts one srun per node with its CPUs, and works nowhere else', async () => {
  const { run, bin, read } = project();
  writeScript(bin, 'scontrol', 'printf "n1\\nn2\\nn3\\n"');
  const step = 'STEP=yes$SLURM_EXACT$SRUN_CPUS_PER_TASK "$@"';
  writeScript(bin, 'srun', `echo "$@" >> steps; while test $1 != polaris; do shift; done; ${step}`);
  const allocation = [
    'SLURM_JOB_NODELIST=n[1-3]',
    'SLURM_JOB_CPUS_PER_NODE=1(x2),3',
    'SLURM_EXACT=1',
    'SRUN_CPUS_PER_TASK=3',
  ];
  const script = 'touch at.{}; until test $(ls at.* | wc -l) -ge 5; do sleep 0.02; done; echo $STEP';
  const ended = await run([...on('slurm'), '--', script], '1\n2\n3\n4\n5\n6\n', allocation).ended;
  expect(ended).toMatchObject({ exit: 0, stdout: 'yes\n'.repeat(6) });
  const nodes = read('steps').match(/(?<=--nodelist=)\w+/g);
  expect(nodes?.sort()).toEqual(['n1', 'n2', 'n3']);
});

test('a run that began without --on and -j grows to the slots of its machines', nightly(), async () => {
  const { run } = project();
  const words = [
    '--',
    'printenv WORKER >&2 || exit 1; touch at.{}; until test -e at.a -a -e at.b -a -e at.c; do sleep 0.02; done',
  ];
  expect((await run(words).ended).exit).toBe(3);
  expect((await run([...onlyOn('env POLARIS_SLOTS=3'), ...words]).ended).exit).toBe(0);
});

test('a run keeps its own -j beside --on, until another -j is given', nightly(), async () => {
  const { run, write } = project();
  const script = 'test -e go || exit 1; touch at.{}; until test -e at.a -a -e at.b -a -e at.c; do sleep 0.02; done';
  const machine = onlyOn('env POLARIS_SLOTS=3');
  await run(['-j', String(availableCores() === 1 ? 2 : 1), '--', script]).ended;
  expect((await run([...machine, '--', script]).ended).stderr).toContain('together; -j N changes that');
  write('go', '');
  expect((await run([...machine, '-j', '3', '--', script]).ended).exit).toBe(0);
});

test.each([
  [['--on', 'slurm', '--', 'true'], 'needs an allocation'],
  [['--on', 'env', '--env', 'KEY=secret', '--', 'true'], 'KEY=… is none'],
  [['--on', 'env', '--url', 'http://127.0.0.1:1', '--', 'true'], 'names a cluster'],
  [['--on', 'env', 'wordcount'], 'but not wordcount'],
])('%j is refused', async (words, text) => {
  expect(await project().run(words).ended).toMatchObject({ exit: 2, stderr: expect.stringContaining(text) });
});

test('what rows write into the copy of their code outlasts a worker that is killed', nightly(), async () => {
  const { dir, run, leftFiles } = project();
  mkdirSync(join(dir, 'tools'));
  const script = `touch $1.out; if [ $1 = b ] && mkdir ${dir}/killed; then kill -9 $WORKER; sleep 60; fi`;
  writeFileSync(join(dir, 'tools/write.sh'), script);
  const { stderr } = await run([...onlyOn('env POLARIS_SLOTS=1'), '--code', 'tools', '--', 'sh', 'write.sh', '{}'])
    .ended;
  expect(lastLine(stderr)).toMatch(/^Verified/);
  await expect.poll(leftFiles).toEqual([]);
  const kept = join(dir, '.polaris/written');
  const [killed, last] = readdirSync(kept)
    .sort()
    .map((name) => readdirSync(join(kept, name)));
  expect([killed, last]).toEqual([['a.out', 'b.out'], expect.arrayContaining(['c.out'])]);
});
