// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are variables of the shell
/**
 * The command lines of a user of GNU parallel, from the words that are typed to the programs that a worker would start.
 */

import { execFileSync } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { COMMANDS } from '../../../src/cli/commands.ts';
import { parseCall } from '../../../src/cli/parser.ts';
import { hostOf } from '../../../src/cli/run/cli-host.ts';
import { workOf } from '../../../src/cli/run/read-work.ts';
import { type CliIo, processIo } from '../../../src/cli/terminal/io.ts';
import type { SubmitRequest } from '../../../src/client/polaris-client.ts';
import type { TaskOrder } from '../../../src/protocol/wire/messages.ts';
import type { Backend } from '../../../src/run/model/backend.ts';
import { keyOf } from '../../../src/run/model/identity.ts';
import { ownJob } from '../../../src/run/previous/changes.ts';
import { withStoredKey } from '../../../src/run/upgrade/former-keys.ts';
import { pointCommandOf } from '../../../src/worker/jobhost/process/program-command.ts';
import { bashSyntaxIn } from '../../../src/worker/jobhost/process/program-shell.ts';
import { CommandTemplate } from '../../../src/worker/jobhost/process/program-template.ts';
import { taggedLines } from '../../../src/worker/jobhost/process/tagged-lines.ts';
import { Call } from '../../run/calls.ts';
import { polarisIn } from '../../run/in-process.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { nightly } from '../../support/tiers.ts';
import { FakeClient, jobOf, run } from '../fake-io.ts';

const wordsOf = (line: string): string[] =>
  Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word);
const piped = (text: string) => Readable.from([Buffer.from(text)]);

function setVariable(name: string, value: string): void {
  vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
}

function makeShDash(): void {
  const folder = testDirectory();
  writeFileSync(join(folder, 'dash'), '');
  symlinkSync('dash', join(folder, 'sh'));
  setVariable('PATH', folder);
}

async function read(line: string, stdin = 'a\nb\n') {
  const stderr: string[] = [];
  const io: CliIo = {
    ...processIo(),
    environment: {},
    stdin: () => piped(stdin),
    isStdinTerminal: () => false,
    stderr: { write: (text: string) => stderr.push(text) > 0 } as CliIo['stderr'],
  };
  const call = await parseCall(COMMANDS, io, ['run', ...wordsOf(line)]);
  return { io, stderr, work: await workOf(io, call?.args ?? {}, null) };
}

/** Returns each program as its tag and its words, with `|` between the words. */
async function programs(line: string, stdin?: string): Promise<string[]> {
  const { request, input } = (await read(line, stdin)).work;
  const rows = await input?.read(async (batches) => {
    const all = [];
    for await (const batch of batches) {
      const columns = batch.schema.fields.map(({ name }) => name);
      for (let at = 0; at < batch.numRows; at++)
        all.push({ columns, text: (column: number) => String(batch.getChildAt(column)?.get(at)) });
    }
    return all;
  });
  await input?.dispose();
  const order = { name: 'exec', job: 'j', epoch: 1, metadata: JSON.stringify(request.metadata) } as TaskOrder;
  return (rows ?? [null, null]).map((row, at) => {
    const { program, args, tag = '' } = pointCommandOf(order, 0, Number(request.start ?? 0) + at, row);
    return tag + [program, ...args].join('|');
  });
}

test.each<[string, string[]]>([
  ["-- p ::: 007 '' '{1} $x'", ['p|007', 'p|', 'p|{1} $x']],
  ['-- p ::: a b ::: 1.10 2', ['p|a|1.10', 'p|a|2', 'p|b|1.10', 'p|b|2']],
  ['-- p {2}-{1/.} {-1} {/} ::: d/a.c ::: e/f', ['p|e/f-a|e/f|a.c|f']],
  ['-- p {1.} {{1}} {{}} ${1} {2} ::: a.c', ['p|a|{1}|{}|${1}|{2}']],
  ['-- p ::: a b :::+ 1 2 ::: x y', ['p|a|1|x', 'p|a|1|y', 'p|b|2|x', 'p|b|2|y']],
  ['-- p {2} {1} ::: x :::: -', ['p|a|x', 'p|b|x']],
  ['-- p ::: a :::', []],
  ["-0 -- p ::: 'a\nb'", ['p|a\nb']],
  ['-0 -- p :::: -', ['p|a\nb\n']],
  ['-- p {1} {}', ['p|{1}|a', 'p|{1}|b']],
  ['-- p {#} {{#}}', ['p|1|{#}', 'p|2|{#}']],
  ['--start 5 --end 7 -- p {#} {}', ['p|1|5', 'p|2|6']],
  ['--tag -- p {1/} ::: d/a ::: 1', ['d/a 1\tp|a']],
  ['--tag --type csv -- p {#}', ['b\tp|1']],
  ['--input - -- p ::: x', ['p|:::|x|a', 'p|:::|x|b']],
  ['-- p ::: {}', ['p|:::|a', 'p|:::|b']],
  ['-- parallel p {#} {} ::: x', ['parallel|p|{#}|a|:::|x', 'parallel|p|{#}|b|:::|x']],
  ["-- 'p -9' ::: a", [`sh|-c|polaris_1='a'; p -9 "\${polaris_1}"`]],
  ["-- 'p {} &> log' ::: a", [`bash|--norc|-c|polaris_1='a'; p "\${polaris_1}" &> log`]],
])('polaris run %s', async (line, expected) => {
  expect(await programs(line, line.includes('csv') ? 'name\nb\n' : undefined)).toEqual(expected);
});

test.each([
  ['-- p ::: a b :::+ 1', 'they have 1 and 2 values'],
  ["-- p ::: 'a\nb'", 'has several lines'],
  ['--all-rows -- p {start}', '--all-rows needs the output of each row'],
  ['--with-input -- p {start}', '--with-input needs the output of each row'],
  ['-- ::: a', 'needs a program before it'],
  [`-- p${' ::: 0 1 2 3 4 5 6 7 8 9'.repeat(8)}`, 'more than 10,000,000 combinations'],
  ['--reuse -- p {#} {}', 'cannot be combined with {#}'],
  ["-- 'for i in {1..{}}; do p; done'", 'use $(seq …)'],
])('polaris run %s is refused', (line, error) => expect(read(line)).rejects.toThrow(error));

test.each([
  ...['{%}', '{1}', '{2/.}', '{= s/a// =}', '{..}', '{+.}', '{name}'].map((word) => [
    `p {} '${word}'`,
    `${word} is no`,
  ]),
  ['p {3} ::: a ::: b', '{3} is no placeholder'],
  ['mkdir {.}; cd {.}', '{.}; is passed to mkdir'],
  ['p {} >{1.}.out ::: a ::: b', '.out is passed to p'],
  [`'echo "{}\\t1"'`, 'its echo may read escapes'],
  ['p {} > out', '> is passed to p as an argument'],
  ["timeout 5 sh -c 'p {} &> log'", 'sh may misread &>'],
  ...[
    'p {/.} {1/.} ::: a',
    "awk '{print}' {}",
    "grep '[0-9]{3}' {}",
    "'p ${1} ${x%.c} {}'",
    'p {{1}} ::: a',
    "cut -d '|' {}",
    'cut -d ; {}',
    'find {} -exec p {{}} ;',
  ].map((line) => [line, '']),
])('the warning for %s is "%s"', async (line = '', warning = '') => {
  const stderr = (await read(`-- ${line}`)).stderr.join('');
  if (warning === '') expect(stderr).toBe('');
  else expect(stderr).toContain(warning);
});

test('a value with a placeholder does not turn its list into an empty job', () =>
  expect(read("-- p {} ::: a 'text{}'", '')).rejects.toThrow('write :::: FILE'));

test('rows that an earlier release has done with a misread script are in doubt', async () => {
  makeShDash();
  const check = async (line: string, labels = {}) => {
    const job = { ...jobOf(), name: 'exec', labels, progress: { ...jobOf().progress, done: 1 } };
    return (await ownJob({ scope: null } as Backend, (await read(line)).work, job)).changes;
  };
  expect(await check("-- 'p {} &> log'")).toEqual([{ kind: 'shell', names: ['&>'] }]);
  expect(await check("-- 'p {} > log'")).toEqual([]);
  expect(await check("-- 'p {} &> log'", { 'polaris-input': 'stdin' })).toEqual([]);
});

test('a run that passed {point} in env on as text is continued that way', { tags: 'process' }, async () => {
  const { io, work, stderr } = await read('--start 0 --end 3 env.ID={point} -- p');
  const metadata = { stdout: 'bytes', command: ['p'], env: { ID: '{point}' } };
  expect(work.request.metadata).toEqual({ ...metadata, perPoint: true });
  const key = keyOf({ ...work.request, metadata }, work.content);
  const runs = { has: async (known: string) => known === key, isRemoved: () => false };
  expect(await withStoredKey(hostOf(io), { runs, scope: null } as unknown as Backend, work)).toMatchObject({ key });
  expect(stderr.join('')).toContain('has passed {point} on as text');
});

test('a run that passed {#} on as text is continued that way, until --again', async () => {
  const { io, work, stderr } = await read('-- p {#}');
  const metadata = { stdout: 'bytes', perPoint: true, command: ['p', '{#}', '{}'] };
  const key = keyOf({ name: 'exec', metadata }, work.content);
  const runs = { has: async (known: string) => known === key, isRemoved: () => false };
  expect(await withStoredKey(hostOf(io), { runs, scope: null } as unknown as Backend, work)).toMatchObject({
    key,
    request: { metadata },
  });
  expect(stderr.join('')).toContain('add --again');
  const again = (await read('--again -- p {#}')).work;
  expect(await withStoredKey(hostOf(io), { runs, scope: null } as unknown as Backend, again)).toBeNull();
  expect(again.request.metadata).toMatchObject({ numberedFrom: 0 });
});

test.each([
  ['run -k --retries 3 -- p', 'For --retries of GNU parallel: write --option maxAttempts=N'],
  ['run -n1 -- p', 'For -n of GNU parallel'],
  ['run --timeout 10 -- p', 'taskTimeoutMs'],
  ['run gzip -v ::: a', 'Put -- before the program'],
  ['job submit --halt=now,fail=1 -- p', 'tolerate=N'],
  ['job submit --reuse -- p', '--reuse is for polaris run'],
])('the error of polaris %s names the equivalent', async (line, advice) => {
  expect(await run(wordsOf(line))).toMatchObject({ exit: 2, stderr: expect.stringContaining(advice) });
});

async function submitted(line: string): Promise<SubmitRequest | undefined> {
  const requests: SubmitRequest[] = [];
  const client = Object.assign(new FakeClient(), {
    datasets: { put: async () => ({ version: 1 }), drop: async () => {} },
    submit: async (request: SubmitRequest) => requests.push(request) && jobOf(),
  });
  await run(['job', 'submit', ...wordsOf(line)], { client, stdin: piped('a\nb\n') });
  return requests[0];
}

test.each([
  '-- p',
  '-0 -- p {#}',
  'exec -- p {}',
  'exec --input - -- p {.}',
  "exec --start 0 --end 2 -- 'p {start} | q'",
  '--tag -- p {2} ::: a ::: b',
  '-0 -- p ::: a',
])('job submit %s makes the job of polaris run', async (line) => {
  expect((await submitted(line))?.metadata).toEqual((await read(line)).work.request.metadata);
});

test.each(['--start 0 --end 2 -- find . -exec p {} +', '--input - -- curl -d {} h/{start}'])(
  'job submit exec %s passes the braces on as earlier releases did',
  async (line) => {
    expect((await submitted(`exec ${line}`))?.metadata).toEqual({ command: line.split(' -- ')[1]?.split(' ') });
  },
);

test.each([
  ...[
    'p &> log',
    'p &>> log',
    'p >& log',
    'p |& q',
    'p <<< a',
    'diff <(p) a',
    '[[ -f a ]] && p',
    '((n > 1))',
    'a=(1 2)',
  ],
  ...['cp a{,.bak}', 'p {}.{a,b}', 'p {1..3}', "p $'\\t'", 'p "${a/b/c}"', 'p ${a:1}', 'p ${a^^}', 'p $((2**3))'],
  ...['p $RANDOM', 'source a', 'p; echo -e a', 'set -euo pipefail; p', '[ a == b ]', 'a+=b', 'p $(echo -e)', 'let a'],
  ...[
    'sleep $((RANDOM % 5))',
    'p "$(<a)"',
    'rm [^a]*',
    'p < *.log',
    'mkdir a && cd $_',
    'p {a,"b c"}',
    'p {http://a,b}',
  ],
  ...["printf '\\x41'", 'echo -n -e a', 'trap p SIGINT', 'read; p $REPLY', 'type -P p'],
  ...['make PREFIX=~/opt', 'p ~+/a', 'while read -r; do p; done', 'read -e -n 1 a', 'test ! -v a'],
])('%j needs bash', (script) => {
  expect(bashSyntaxIn(script)).not.toEqual([]);
});

test.each([
  ...[
    'p > log 2>&1 & wait',
    'p >&2',
    `p '&>' "|&" \\{a,b} # &>`,
    'p <<E\n&> {a,b}\nE',
    "awk '{a,b}'",
    'p {"a":1,"b":2}',
    'jq {a:.a,b:.b}',
    "grep '[^a]$' $_a $((MY_UID))",
  ],
  ...[
    'p ${a:-1} ${a%/*} ${#} $((1 - 2))',
    'UID=1; p $UID',
    'a=~/b p ~/c "d=~/e"; export f=~/g',
    'read -r a; read -p b c',
    'p source -e',
    'echo -n a',
    '{ p; }',
    'case a in b) ;; esac',
  ],
])('%j stays with sh', (script) => expect(bashSyntaxIn(script)).toEqual([]));

function printed(command: readonly string[], value: string): string {
  const [program = '', ...args] = new CommandTemplate(command, command.length === 1, 'point').fill(() => value);
  return execFileSync(program, args, { encoding: 'utf8' });
}

test.each([
  ['answer=$(printf %s {} | tr / \'\\134\'); echo "$answer"', '"a/nb"', '"a\\nb"\n'],
  ["echo {} | tr '\\n' !", 'C:\\new', 'C:\\new!'],
])('echo keeps the backslashes of data in %s', { tags: 'process' }, (script, value, expected) => {
  expect(printed([script], value)).toBe(expected);
});

test.each([[['greet', '{}']], [['true | greet {} | cat']]])(
  '%j calls an exported function of bash',
  { tags: 'process' },
  (command) => {
    setVariable('BASH_FUNC_greet%%', '() { echo "hello $1"; }');
    expect(printed(command, 'a $b')).toBe('hello a $b\n');
  },
);

test('an echo that reads escapes fails a row whose value it would change', () => {
  makeShDash();
  const filled = (script: string) => new CommandTemplate([script], true, 'point').fill(() => 'C:\\new');
  expect(() => filled('echo "{}\\t1"')).toThrow('use printf');
  expect(() => filled('echo "$(wc -l < {})\\t1" > {}.out')).not.toThrow();
});

test('an echo that reads escapes takes a value whose backslash begins none', () => {
  makeShDash();
  const filling = (value: string) => () => new CommandTemplate(['echo "{}\\t1"'], true, 'point').fill(() => value);
  for (const value of ['CORP\\smith', '\\d+\\.']) expect(filling(value)).not.toThrow();
  for (const value of ['C:\\', 'a\\\\z', 'a\\101']) expect(filling(value)).toThrow('use printf');
});

test(
  'an edit of an exported function is refused for an unfinished run, until --amend',
  nightly({ tags: 'process' }),
  async () => {
    const folder = testDirectory();
    const call = async (inner: string, flags = '') => {
      const script = `inner() { ${inner}; }; outer() { inner "$1"; }; export -f inner outer; exec "$@"`;
      const words = [process.execPath, PROGRAM, ...wordsOf(`run ${flags}-- outer ::: a b`)];
      return new Call(folder, ['bash', '--norc', '-c', script, 'bash', ...words]).ended;
    };
    expect(await call('echo 1$1; [ $1 = a ]')).toMatchObject({ exit: 3, stdout: '1a\n' });
    expect(await call('echo 2$1')).toMatchObject({ exit: 1, stderr: expect.stringMatching(/has changed.*--amend/) });
    expect(await call('echo 2$1', '--amend ')).toMatchObject({ exit: 0, stdout: '1a\n2b\n' });
    expect(await call('echo 3$1')).toMatchObject({ exit: 0, stdout: '3a\n3b\n' });
  },
);

test('a line that spans two pieces gets one tag', () => {
  const pieces = ['a\nb', 'c\n', '\nd'].map((text) => Buffer.from(text));
  expect(Buffer.concat([...taggedLines(pieces, 't\t')]).toString()).toBe('t\ta\nt\tbc\nt\t\nt\td');
});

test('a run tags both outputs, and a failure behind &> fails its row', { tags: 'process' }, async () => {
  const line = "run tag={#}:{2} -- 'echo {1} >&2; seq {1}; test {1} = 2 &> log' ::: 1 2 ::: x";
  const { exit, stdout, stderr } = await polarisIn(testDirectory(), wordsOf(line));
  expect({ exit, stdout }).toEqual({ exit: 3, stdout: '2:x\t1\n2:x\t2\n' });
  expect(stderr).toContain('1:x\t1\n');
});
