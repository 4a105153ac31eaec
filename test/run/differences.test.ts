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
    const stored = await book('-2,50', '-3,50');
    expect([stored.stdout, lastLine(stored.stderr)]).toEqual([stdout, expect.stringContaining('got amount as text')]);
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

test('other --types are not called a changed input, and a warning names the ambiguous amount', nightly(), async () => {
  const { write, run } = folder();
  write('book.mjs', BOOK);
  write('bank.csv', bank('2,50', '3,50'));
  await run('./book.mjs --input bank.csv');
  const { stderr } = await run('./book.mjs --input bank.csv --types amount:utf8');
  expect([stderr.includes('or is read with other options'), stderr.includes('--reuse')]).toEqual([true, false]);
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

test('the last line names the code whose change --amend has accepted', async () => {
  const { write, run } = folder();
  write('rows.csv', 'n\n1\n');
  write('f.mjs', 'export default (row) => row.n * 2;');
  await run('./f.mjs --input rows.csv');
  expect(lastLine((await run('./f.mjs --input rows.csv --amend')).stderr)).not.toContain('predate');
  write('f.mjs', 'export default (row) => row.n * 10;');
  const { exit, stdout, stderr } = await run('./f.mjs --input rows.csv --amend');
  expect([exit, stdout]).toEqual([0, 'n,result\n1,2\n']);
  expect(lastLine(stderr)).toContain('done rows may predate a change of the code (');
  write('f.mjs', 'export default (row) => row.n * 2;');
  expect(lastLine((await run('./f.mjs --input rows.csv')).stderr)).not.toContain('predate');
});

test('the last line names accepted files for as long as it prints their answers', async () => {
  const { write, run } = folder();
  const note = /^Verified: .*; done rows may predate a change of model, photo \(/;
  const lastOf = async (flags: string) => lastLine((await run(`./f.mjs --input rows.txt${flags}`)).stderr);
  write('f.mjs', "import fs from 'node:fs'; export default () => fs.readFileSync('model', 'utf8');");
  write('rows.txt', 'photo\n');
  for (const name of ['model', 'photo']) write(name, 'one');
  await lastOf('');
  for (const name of ['model', 'photo']) write(name, 'other');
  expect(await lastOf(' --amend')).toMatch(note);
  expect(await lastOf('')).toMatch(note);
  write('rows.txt', 'photo\nmore\n');
  expect(await lastOf(' --reuse')).toMatch(note);
});

test('the last line names the field that a finished named range has accepted', async () => {
  const { run } = folder();
  await run('--run-name n --start 0 --end 1 -- echo one');
  const { stderr } = await run('--run-name n --start 0 --end 1 --amend -- echo two');
  expect(lastLine(stderr)).toMatch(/^Verified: .*predate a change of command/);
});

test('the last line names a variable of the command that had another value for some rows', async () => {
  const { shell } = folder();
  const call = (MODEL: string) => shell('test {}$MODEL != bsmall && echo $MODEL $SIZE {}', { MODEL, SIZE: '1' });
  expect(lastLine((await call('small')).stderr)).toMatch(/^Incomplete(?!.*MODEL)/);
  for (const model of ['large', 'small']) {
    const { exit, stdout, stderr } = await call(model);
    expect([exit, stdout]).toEqual([0, 'small 1 a\nlarge 1 b\n']);
    expect(lastLine(stderr)).toContain('done rows had another value of $MODEL (job');
  }
});

test(
  'the last line names a renewed token, and the id of a job only if the answers have that id',
  nightly(),
  async () => {
    const { shell } = folder();
    const script = 'echo $SLURM_JOB_ID >&2; test {}$API_TOKEN != btoken-of-job-4839 && echo $LSB_JOBID';
    const call = async (id: string) => {
      const env = { API_TOKEN: `token-of-job-${id}`, SLURM_JOB_ID: `${id}20175`, LSB_JOBID: `${id}31286` };
      return lastLine((await shell(script, env)).stderr);
    };
    await call('4839');
    expect(await call('5940')).toMatch(/done rows had another value of \$API_TOKEN, \$LSB_JOBID(?!,)/);
  },
);

test('the last line of an incomplete job names a file beside which its project was moved', async () => {
  const top = testDirectory();
  for (const [year, rate] of Object.entries({ second: '3', first: '2' })) {
    mkdirSync(join(top, year));
    writeFileSync(join(top, year, 'rate'), rate);
  }
  const words = ['run', '--', 'test {} = a && cat ../rate', ':::', 'a', 'b'];
  mkdirSync(join(top, 'first/code'));
  expect((await polarisIn(join(top, 'first/code'), words)).stdout).toBe('2');
  renameSync(join(top, 'first/code'), join(top, 'second/code'));
  expect(lastLine((await polarisIn(join(top, 'second/code'), words)).stderr)).toMatch(/^Incomplete.* \.\.\/rate/);
});

test('the last line names a key of the environment that has gone from test to live, and no renewed one', async () => {
  const { write, run } = folder();
  write('charge.sh', 'test $1 != "$BAD"');
  const call = async (key: string, BAD = '') =>
    lastLine((await run('-- sh charge.sh {} ::: a b', { env: { BAD, STRIPE: `sk_${key.padEnd(24, '1')}` } })).stderr);
  await call('test_a', 'b');
  expect(await call('test_b')).not.toContain('STRIPE');
  expect(await call('live_c')).toContain('another value of $STRIPE');
});

test('the last line names a scratch folder that a requeued job has found empty', async () => {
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
  expect(await call()).toContain('files that done rows have left in $TMPDIR are gone');
});

test('the last line names a scratch folder into which a requeued job has copied other input', nightly(), async () => {
  const { write, run } = folder();
  write('case.sh', 'test $1 != "$BAD" && cat "$TMPDIR/rate"');
  const call = async (rate: string, BAD = '') => {
    const TMPDIR = testDirectory();
    writeFileSync(join(TMPDIR, 'rate'), rate);
    return lastLine((await run('-- sh case.sh {} ::: a b', { env: { BAD, TMPDIR, SLURM_JOB_ID: '471100' } })).stderr);
  };
  await call('2', 'b');
  expect(await call('2', 'b')).not.toContain('input');
  expect(await call('3')).toContain('done rows had other input in $TMPDIR');
});

test('the last line names a changed scratch folder only if a script leaves files there', nightly(), async () => {
  const { write, run } = folder();
  write('case.sh', 'test $1 != "$BAD" && touch $SLURM_TMPDIR/$1 $TMPDIR/$1 && rm $TMPDIR/$1');
  const call = async (BAD = '') => {
    const env = { BAD, SLURM_TMPDIR: testDirectory(), TMPDIR: testDirectory() };
    return lastLine((await run('-- sh case.sh {} ::: a b', { env })).stderr);
  };
  expect(await call('b')).not.toContain('TMPDIR');
  for (const start of ['continued', 'stored'])
    expect(await call(), start).toMatch(/another value of \$SLURM_TMPDIR(?!,)/);
});

test('a 202 that the job accepts has no answer, and a new rule is not called a changed input', nightly(), async () => {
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
  const { stderr } = await run(`${words} when.status=404 when.then=done`);
  expect(stderr).toMatch(/warning: this command has another when than job \S+, so all rows run/);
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
