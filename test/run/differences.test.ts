// @module-tag process
/** A command that differs from the previous one gives the result of a plain loop, or says truly what differs. */

import { once } from 'node:events';
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { lastLine } from './calls.ts';
import { type CommandOptions, polarisIn } from './in-process.ts';

function folder() {
  const dir = testDirectory();
  return {
    write(name: string, text: string): void {
      mkdirSync(dirname(join(dir, name)), { recursive: true });
      writeFileSync(join(dir, name), text);
    },
    run: (words: string, options?: CommandOptions) => polarisIn(dir, ['run', ...words.split(' ')], options),
    shell: (script: string, env: Record<string, string>) =>
      polarisIn(dir, ['run', '--', script, ':::', 'a', 'b'], { env }),
  };
}

const BOOK = `export default ({ amount }) => {
  const euros = Number(String(amount).replace(',', '.'));
  if (Number.isNaN(euros)) throw new Error('no amount');
  return { got: typeof amount };
};`;
const bank = (...amounts: readonly string[]) => `text;amount\n${amounts.map((one, at) => `t${at};${one}\n`).join('')}`;
const typesIn = (stdout: string) => stdout.match(/string|number/g);

test.each(casesOfTier(['', ' --reuse', ' --run-name bank']))(
  'a repair%s keeps the type that the done rows got',
  async (flags) => {
    const { write, run } = folder();
    const book = (...amounts: readonly string[]) => {
      write('bank.csv', bank(...amounts));
      return run(`./book.mjs --input bank.csv --option maxAttempts=1${flags}`);
    };
    write('book.mjs', BOOK);
    expect((await book('-2,50', 'open')).exit).toBe(3);
    const { exit, stdout, stderr } = await book('-2,50', '-3,50');
    expect([exit, typesIn(stdout)]).toEqual([0, ['string', 'string']]);
    expect(stderr).toMatch(/warning: the done rows got amount as text.*--types/);
    expect(lastLine(stderr)).toContain('got amount as text');
  },
);

test('--reuse after --code was added runs all rows if a file beside the script differs', nightly(), async () => {
  const { write, run } = folder();
  for (const [place, word] of [
    ['.', 'old'],
    ['mailer', 'new'],
  ]) {
    write(`${place}/mail.sh`, '. ./settings; echo "$WORD $1"\n');
    write(`${place}/settings`, `WORD=${word}\n`);
  }
  write('people.csv', 'name\nbob\n');
  await run('--input people.csv -- sh mail.sh {row.name}');
  expect((await run('--input people.csv --code mailer --reuse -- sh mail.sh {row.name}')).stdout).toBe('new bob\n');
});

test('the last line says that --slots has made concurrent calls share a module', nightly(), async () => {
  const { write, run } = folder();
  write('rows.csv', 'n\n1\n');
  write('f.mjs', 'export default (row) => row.n;');
  expect(lastLine((await run('./f.mjs --input rows.csv --slots 2 -j 4')).stderr)).toContain(
    'with --slots 2, concurrent',
  );
  expect(lastLine((await run('./f.mjs --input rows.csv --slots 2 -j 2 --again')).stderr)).not.toContain('--slots');
});

test.for(
  casesOfTier([
    ['one.csv', 'name\nada\n\nbob\n', 1],
    ['two.csv', 'name,age\nada,1\n\n,\nbob,2\n', 2],
    ['rows.jsonl', '{"name":"ada"}\n\n{"name":"bob"}\n', 1],
  ] as const),
)('the empty lines of %s are counted, and --empty-lines keeps them', async ([file, text, count]) => {
  const { write, run } = folder();
  write(file, text);
  write('f.mjs', "export default ({ name }) => name || 'empty';");
  const skipping = await run(`./f.mjs --input ${file} --output csv`);
  expect(skipping.stderr).toMatch(new RegExp(`${count} empty lines? (is|are) left out; --empty-lines`));
  const { stdout, stderr } = await run(`./f.mjs --input ${file} --output csv --empty-lines`);
  expect(stdout.match(/\w+$/gm), stderr).toEqual(['result', 'ada', ...Array(count).fill('empty'), 'bob']);
  expect(stderr).not.toContain('left out');
});

test('the empty lines of a list behind :::: are counted and kept in the same way', nightly(), async () => {
  const { write, run } = folder();
  write('list', 'one\n\ntwo\n');
  expect((await run('-- echo :::: list')).stderr).toContain('left out 1 empty line of list; --empty-lines');
  expect((await run('--empty-lines -- echo :::: list')).stdout).toBe('one\n\ntwo\n');
});

test('a warning names the ambiguous amount', nightly(), async () => {
  const { write, run } = folder();
  write('book.mjs', BOOK);
  write('bank.csv', bank('2,50', '3,50', '1.200'));
  expect((await run('./book.mjs --input bank.csv')).stderr).toContain('has "1.200" in line 4');
});

test('a warning says that a function gets decimal commas as numbers, and its advice gives the text', async () => {
  const { write, run } = folder();
  write('parse.mjs', `export default ({ amount }) => String(amount).replaceAll('.', '').replace(',', '.');`);
  write('bank.csv', bank('12,30', '-1.234,50'));
  const [, advice] =
    /gets amount as numbers.* add (--types \S+)/.exec((await run('./parse.mjs --input bank.csv')).stderr) ?? [];
  const { stdout, stderr } = await run(`./parse.mjs --input bank.csv ${advice}`);
  expect([stdout, stderr.includes('as numbers')]).toEqual([expect.stringMatching(/12\.30.*-1234\.50/s), false]);
});

test('until a row is done, a repair infers the types afresh', nightly(), async () => {
  const { write, run } = folder();
  write('book.mjs', 'export default ({ amount }) => ({ got: typeof amount, cents: amount.toFixed(2) });');
  write('bank.csv', bank('2', 'open'));
  expect((await run('./book.mjs --input bank.csv --option maxAttempts=1')).exit).toBe(3);
  write('bank.csv', bank('2', '3'));
  expect(typesIn((await run('./book.mjs --input bank.csv')).stdout)).toEqual(['number', 'number']);
});

test.each(
  casesOfTier([
    ['another script runs all rows', 'new', 'new bob\n'],
    ['the same script runs none', 'old', 'old bob\n'],
  ]),
)('--reuse after --code was added with %s', async (_, word, result) => {
  const { write, run } = folder();
  write('mail.sh', 'echo "old $1"\n');
  write('mailer/mail.sh', `echo "${word} $1"\n`);
  write('people.csv', 'name\nbob\n');
  await run('--input people.csv -- sh mail.sh {row.name}');
  const { exit, stdout, stderr } = await run('--input people.csv --code mailer --reuse -- sh mail.sh {row.name}');
  expect([exit, stdout, lastLine(stderr).includes('1 reused')]).toEqual([0, result, word === 'old']);
});

test('a name asks once about changed files, and the last line names what --amend has accepted', async () => {
  const { write, run } = folder();
  const lastOf = async (flags: string) => lastLine((await run(`./f.mjs --input rows.txt --run-name n${flags}`)).stderr);
  write('f.mjs', "import fs from 'node:fs'; export default () => fs.readFileSync('model', 'utf8');");
  write('rows.txt', 'photo\n');
  for (const name of ['model', 'photo']) write(name, 'one');
  await lastOf('');
  for (const name of ['model', 'photo']) write(name, 'other');
  expect(await lastOf('')).toMatch(/has changed.*nothing ran.*--amend.*--again/);
  expect(await lastOf(' --amend')).toMatch(
    /^Verified: .*; --amend kept the rows from before a change of model, photo \(/,
  );
  expect(await lastOf('')).toMatch(/^Verified(?!.*change)/);
});

test('the last line names the field that a finished named range has accepted', async () => {
  const { run } = folder();
  await run('--run-name n --start 0 --end 1 -- echo one');
  const { stderr } = await run('--run-name n --start 0 --end 1 --amend -- echo two');
  expect(lastLine(stderr)).toMatch(/^Verified: .*before a change of command/);
});

test('another value of a variable that the command names is refused until --amend', async () => {
  const { run } = folder();
  const call = (MODEL: string, flags = '') =>
    run(`${flags}-- test\t{}$MODEL\t!=\tbsmall&&echo\t$MODEL\t{} ::: a b`, { env: { MODEL } });
  expect((await call('small')).exit).toBe(3);
  expect((await call('large')).stderr).toMatch(/another value of \$MODEL.*nothing ran.*--amend.*--again/);
  expect(await call('large', '--amend ')).toMatchObject({ exit: 0, stdout: 'small a\nlarge b\n' });
});

test('a requeued job continues with a renewed token and another id, even within a longer value', async () => {
  const { shell } = folder();
  const script = 'echo $SLURM_JOB_ID $LOG >&2; test {}$API_TOKEN != btoken-of-job-4839';
  const call = (id: string) =>
    shell(script, { API_TOKEN: `token-of-job-${id}`, SLURM_JOB_ID: id, LOG: `job-${id}.log` });
  expect((await call('4839')).exit).toBe(3);
  expect(await call('5940')).toMatchObject({ exit: 0, stderr: expect.stringContaining('Continuing') });
});

test('an unfinished run is refused if its project was moved beside another file', async () => {
  const top = testDirectory();
  for (const [year, rate] of Object.entries({ second: '3', first: '2' })) {
    mkdirSync(join(top, year));
    writeFileSync(join(top, year, 'rate'), rate);
  }
  const words = ['run', '--', 'test {} = a && cat ../rate', ':::', 'a', 'b'];
  mkdirSync(join(top, 'first/code'));
  expect((await polarisIn(join(top, 'first/code'), words)).stdout).toBe('2');
  renameSync(join(top, 'first/code'), join(top, 'second/code'));
  expect(lastLine((await polarisIn(join(top, 'second/code'), words)).stderr)).toMatch(/\.\.\/rate has changed/);
});

test('a key of the environment that has gone from test to live is refused, and no renewed one', async () => {
  const { write, run } = folder();
  write('charge.sh', 'test $1 != "$BAD"');
  const call = async (key: string, BAD = '') =>
    lastLine((await run('-- sh charge.sh {} ::: a b', { env: { BAD, STRIPE: `sk_${key.padEnd(24, '1')}` } })).stderr);
  await call('test_a', 'b');
  expect(await call('test_b', 'b')).toMatch(/^Incomplete/);
  expect(await call('live_c')).toMatch(/another value of \$STRIPE.*nothing ran/);
});

test('a requeued job is refused if its scratch folder has lost the data of done rows', async () => {
  const { write, run } = folder();
  write('case.sh', 'test $1 != "$BAD" && echo $1 > "$TMPDIR/$1"');
  const TMPDIR = join(testDirectory(), 'pbs.51[3].server');
  const call = async (BAD = '') => {
    rmSync(TMPDIR, { recursive: true, force: true });
    mkdirSync(TMPDIR);
    return lastLine(
      (await run('-- sh case.sh {} ::: a b', { env: { BAD, TMPDIR, PBS_JOBID: '51[3].server' } })).stderr,
    );
  };
  expect(await call('b')).not.toContain('TMPDIR');
  expect(await call()).toMatch(/what done rows wrote to \$TMPDIR is gone.*--amend.*--again/);
});

test('a requeued job is refused if it has copied other input into its scratch folder', nightly(), async () => {
  const { write, run } = folder();
  write('case.sh', 'test $1 != "$BAD" && cat "$TMPDIR/rate"');
  const call = async (rate: string, BAD = '') => {
    const TMPDIR = testDirectory();
    writeFileSync(join(TMPDIR, 'rate'), rate);
    return lastLine((await run('-- sh case.sh {} ::: a b', { env: { BAD, TMPDIR, SLURM_JOB_ID: '471100' } })).stderr);
  };
  await call('2', 'b');
  expect(await call('2', 'b')).not.toContain('input');
  expect(await call('3')).toMatch(/the input in \$TMPDIR has changed.*--amend.*--again/);
});

test('a requeued job continues if its scratch folder has lost only the litter of a tool', nightly(), async () => {
  const { write, run } = folder();
  write('case.sh', 'test $1 != "$BAD" && mktemp');
  const call = (BAD = '') =>
    run('-- sh case.sh {} ::: a b', { env: { BAD, TMPDIR: testDirectory(), SLURM_JOB_ID: '471100' } });
  expect((await call('b')).exit).toBe(3);
  expect(await call()).toMatchObject({ exit: 0, stderr: expect.stringContaining('Continuing') });
});

test('a 202 that the job accepts has no answer', nightly(), async () => {
  const { write, run } = folder();
  const server = createServer(({ url }, response) => {
    const isReady = url === '/known';
    response.writeHead(isReady ? 200 : 202, { 'content-type': 'application/json' }).end(isReady ? '{"total":7}' : '{}');
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  write('repos.csv', 'name\nknown\nalpha\n');
  const { port } = server.address() as AddressInfo;
  const words = `http --input repos.csv url=http://127.0.0.1:${port}/{row.name} result.total=total status.202=done`;
  const first = await run(words);
  expect(first.exit).toBe(0);
  expect(lastLine(first.stderr)).toContain('1 without an answer');
});

test('empty lines are counted in a message, and --empty-lines keeps them', nightly(), async () => {
  const { run } = folder();
  const stdin = 'one\n\ntwo\n\n';
  const skipping = await run('stdin=text -- tr a-z A-Z', { stdin });
  expect(skipping.stdout).toBe('ONE\nTWO\n');
  expect(skipping.stderr).toContain('left out 2 empty lines of stdin; --empty-lines');
  const keeping = await run('stdin=text --empty-lines -- tr a-z A-Z', { stdin });
  expect([keeping.stdout, keeping.stderr.includes('left out')]).toEqual(['ONE\n\nTWO\n\n', false]);
});

test('a default of `context` that stands in for it gets the real one', needs('python3'), async () => {
  const { write, run } = folder();
  write('rows.csv', 'name\nada\nbob\n');
  write(
    'pay.py',
    'from types import SimpleNamespace\ndef pay(row, context=SimpleNamespace(point=-1)):\n    return context.point\n',
  );
  expect((await run('./pay.py:pay --input rows.csv')).stdout).toBe('name,result\nada,0\nbob,1\n');
});

test(
  'a default of `context` that also has other fields is replaced with a warning',
  nightly(needs('python3')),
  async () => {
    const { write, run } = folder();
    write('rows.csv', 'name\nada\n');
    const code =
      'from types import SimpleNamespace\ndef f(row, NAME=SimpleNamespace(start=0, end=50)):\n    return NAME.end\n';
    write('f.py', code.replaceAll('NAME', 'context'));
    expect((await run('./f.py:f --input rows.csv')).stderr).toContain('to keep the default, rename the parameter');
    write('f.py', code.replaceAll('NAME', 'window'));
    expect((await run('./f.py:f --input rows.csv')).stdout).toBe('name,result\nada,50\n');
  },
);
