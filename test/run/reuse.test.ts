// @module-tag process
/**
 * `polaris run` with another input than its last job: repairs, `--reuse` and `--files`, in a folder and on a cluster.
 */

import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { createPrng } from '../../src/base/prng.ts';
import { removeFinished } from '../../src/run/folder/clean-up.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { shareCluster, voters } from '../cluster/harness.ts';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly, nightlyUnless } from '../support/tiers.ts';
import { Call, type Ended, lastLine, writeScript } from './calls.ts';
import { polarisIn } from './in-process.ts';

const fixture = shareCluster(voters(2, ['n1', 'n2']));
const idIn = ({ stderr }: Ended): string => /\(job (\S+)\)$/.exec(lastLine(stderr))?.[1] ?? stderr;

function folder(place: 'folder' | 'cluster' = 'folder') {
  const dir = testDirectory();
  const url = place === 'folder' ? [] : ['--url', fixture().cluster.url('n2')];
  const log = join(dir, 'calls');
  const seen = (): string[] => (existsSync(log) ? readFileSync(log, 'utf8').split('\n').slice(0, -1) : []);
  const start = (words: readonly string[], stdin = '') =>
    new Call(dir, [process.execPath, PROGRAM, 'run', ...url, ...words], { stdin });
  return {
    ...{ dir, log, seen, start },
    run: (words: readonly string[], stdin = '') => polarisIn(dir, ['run', ...url, ...words], { stdin }),
    write: (name: string, text: string) => writeFileSync(join(dir, name), text),
    /** The calls since the last look, sorted. */
    calls(): string[] {
      const calls = seen().sort();
      rmSync(log, { force: true });
      return calls;
    },
  };
}

describe.each(['folder', 'cluster'] as const)('in a %s', (place) => {
  test(
    'a repair sends only the rows that are left, under their keys, and the first input does not send them again',
    nightlyUnless(place === 'cluster'),
    async () => {
      const { run, write } = folder(place);
      const requests: string[] = [];
      let isDown = true;
      const server = createServer(({ url = '', headers }, response) => {
        requests.push(`${url.slice(1)} ${headers['idempotency-key']}`);
        response.writeHead(url.includes('bad') || (url === '/d' && isDown) ? 422 : 200).end(`{"said":"${url}"}`);
      }).listen(0, '127.0.0.1');
      await once(server, 'listening');
      onTestFinished(() => void server.close());
      const url = `url=http://127.0.0.1:${(server.address() as AddressInfo).port}/{row.to}`;
      const send = (rows: string) => {
        write('rows.csv', `to\n${rows.replaceAll(' ', '\n')}\n`);
        requests.length = 0;
        return run(['http', '--input', 'rows.csv', '-j', '1', 'method=POST', url, 'result.said=said']);
      };
      const first = await send('bad1 a bad2 c d');
      expect(first.exit).toBe(3);
      isDown = false;
      const second = await send('a b c d');
      expect(requests.sort()).toEqual([`b ${idIn(second)}/point/1`, `d ${idIn(first)}/point/4`]);
      expect(second).toMatchObject({ exit: 0, stdout: 'to,said\na,/a\nb,/b\nc,/c\nd,/d\n' });
      expect(lastLine(second.stderr)).toContain(
        `2 ran, 2 reused from job ${idIn(first).slice(0, 8)}, up to 1 ran again`,
      );
      await send('bad1 a bad2 c d');
      expect(requests.map((request) => request.split(' ')[0]).sort()).toEqual(['bad1', 'bad2']);
    },
  );

  test(
    'another input runs all rows, and --reuse runs only the others',
    nightlyUnless(place === 'cluster'),
    async () => {
      const { dir, log, run, calls } = folder(place);
      const program = ['--', writeScript(dir, 'work', `echo $1 >> ${log}; echo "<$1>"`)];
      await run(program, 'a\nb\n');
      calls();
      await run(program, 'a\nb\nc\n');
      expect(calls()).toEqual(['a', 'b', 'c']);
      expect(await run(['--reuse', ...program], 'c\nx\na\na\n')).toMatchObject({
        exit: 0,
        stdout: '<c>\n<x>\n<a>\n<a>\n',
      });
      expect(calls()).toEqual(['a', 'x']);
      // The first input has a stored result, but the last job has not done b.
      expect(await run(['--reuse', ...program], 'a\nb\n')).toMatchObject({ exit: 0, stdout: '<a>\n<b>\n' });
      expect(calls()).toEqual(['b']);
    },
  );
});

describe('a command with effects', () => {
  /** The service refuses `/mail/bad`. */
  async function mailing() {
    const { run, write } = folder();
    const requests: string[] = [];
    const server = createServer(({ url = '' }, response) => {
      if (url !== '/mail/bad') requests.push(url.replace('/mail/', ''));
      response.writeHead(url === '/mail/bad' ? 422 : 200).end('{}');
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    onTestFinished(() => void server.close());
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const post = (path: string, name: string, ...words: readonly string[]) =>
      run(['http', '--input', name, '-j', '1', 'method=POST', `url=${origin}/${path}/{row.to}`, ...words]);
    /** Returns who got a mail, and the error if there is one. */
    async function send(name: string, rows: string, ...words: readonly string[]): Promise<string> {
      write(name, `${rows.includes(',') ? '' : 'to\n'}${rows.replaceAll(' ', '\n')}\n`);
      const { exit, stderr } = await post('mail', name, ...words);
      return requests.splice(0).join('') + (exit === 1 ? stderr : '');
    }
    return { write, post, send, requests };
  }

  test('finds the job that has its rows among those of other names', nightly(), async () => {
    const { send } = await mailing();
    expect([await send('spain.csv', 'a bad c'), await send('france.csv', 'x y')]).toEqual(['ac', 'xy']);
    expect(await send('spain-fixed.csv', 'a b c')).toBe('b');
    expect(await send('spain.csv', 'a b c d', '--reuse')).toBe('d');
    expect(await send('spain.csv', '', '--reuse')).toBe('');
    expect(await send('spain.csv', 'a b c d e', '--reuse')).toBe('e');
    expect(await send('all.csv', 'a b c d e x y', '--reuse')).toMatch(
      /^polaris: .* has done 2 of the rows that are left/,
    );
  });

  test(
    'repeats no row that a smaller file has sent, unless --amend says so, and then counts it',
    nightly(),
    async () => {
      const { send, post, requests } = await mailing();
      await send('a.csv', 'a bad c');
      await send('fix.csv', 'b');
      expect(await send('a.csv', 'a b c')).toMatch(/^polaris: .* has done 1 of the rows that are left/);
      expect(lastLine((await post('mail', 'a.csv', '--amend')).stderr)).toMatch(
        /1 ran, 2 reused.* had done 1 of these/,
      );
      expect(requests.splice(0)).toEqual(['b']);
      expect(await send('urgent.csv', 'a b x', '--reuse')).toBe('x');
      expect(await send('next.csv', 'a b c x y', '--reuse')).toMatch(
        /^polaris: .* has done 1 of the rows that are left/,
      );
    },
  );

  test('with jobs of its own never takes the rows of another step, finished or not', nightly(), async () => {
    const { send, post, requests } = await mailing();
    for (const [week, rows] of ['a', 'a b', 'a b bad'].entries()) {
      const words = ['--reuse', `headers.Authorization=${week}`, ...(week > 0 ? ['--amend'] : [])];
      expect(await send('in.csv', rows, ...words)).toBe(['a', 'b', ''][week]);
      await post('bill', 'in.csv', ...words);
      expect(requests.splice(0)).toEqual([`/bill/${rows.split(' ').at(-1)}`]);
    }
  });

  test(
    'does not start over beside its unfinished job with a mistyped body, also if it has run before',
    nightly(),
    async () => {
      const { send } = await mailing();
      await send('a.csv', 'x', 'body.text=Hello');
      expect(await send('a.csv', 'a bad', 'body.text=Helo')).toBe('a');
      expect(await send('a.csv', 'a b', 'body.text=Hello')).toMatch(/^polaris: .*another body.*--amend/);
      expect(await send('a.csv', 'a b', 'body.text=Hello', '--amend')).toBe('b');
    },
  );

  test('with --reuse sends no row again for another body', nightly(), async () => {
    const { send } = await mailing();
    await send('one.csv', 'a', '--reuse', 'body.text=Helo');
    const corrected = ['two.csv', 'a b', '--reuse', 'body.text=Hello'] as const;
    expect(await send(...corrected)).toMatch(/^polaris: .*another body.*--amend/);
    expect(await send(...corrected, '--amend')).toBe('b');
  });

  test('asks before it takes rows that were saved with another spelling, or with --files', nightly(), async () => {
    const { send, write } = await mailing();
    await send('a.csv', 'to,sum a,1.50 bad,2.50');
    const saved = 'to,sum,status a,1.5,sent b,2.5,';
    expect(await send('a.csv', saved)).toMatch(/^polaris: .*another spelling.*--amend/);
    expect(await send('a.csv', saved, '--amend')).toBe('b');
    for (const name of 'abc') write(name, name);
    const more = [`${saved} c,3,`, '--reuse', '--files', 'to'] as const;
    expect(await send('a.csv', ...more)).toMatch(/^polaris: .*--files.*--amend/);
    expect(await send('a.csv', ...more, '--amend')).toBe('c');
  });

  test.each(['folder', 'cluster'] as const)(
    'in a %s, goes on after a kill with a renamed file and touched files',
    nightly(),
    async (place) => {
      const { dir, log, start, run, seen, write } = folder(place);
      const flags = ['--delivery', 'at-most-once', '-j', '1', '--files', 'to'];
      const line = (name: string, ...more: readonly string[]) => [
        '--input',
        name,
        ...flags,
        ...more,
        '--',
        join(dir, 'mail'),
        '{row.to}',
      ];
      writeScript(dir, 'mail', `echo $1 >> ${log}; test $1 != b || until test -e ${dir}/go; do sleep 0.05; done`);
      for (const name of 'abcdD') write(name, name);
      write('a.csv', 'to\na\nb\nc\nd\n');
      const killed = start(line('a.csv'));
      await killed.until(() => seen().includes('b'));
      await killed.signalGroup('SIGKILL');
      utimesSync(join(dir, 'a'), 1, 1);
      write('b.csv', 'to\na\nb\nc\nD\n');
      const repaired = start(line('b.csv', '--reuse'));
      write('go', '');
      await repaired.ended;
      await run(line('b.csv'));
      expect(seen().filter((to) => 'ab'.includes(to))).toEqual(['a', 'b']);
    },
  );
});

test('a file that the command names, and a script that is edited during the job, are code', nightly(), async () => {
  const { dir, run, write } = folder();
  const line = [
    '--reuse',
    '-j',
    '1',
    '--',
    writeScript(dir, 'show', 'cat model; test $2 != c || echo >> $0'),
    '--model=model',
    '{}',
  ];
  write('model', 'one\n');
  await run(line, 'a\n');
  write('model', 'two\n');
  expect((await run(line, 'a\nb\n')).stdout).toBe('two\ntwo\n');
  expect((await run(line, 'a\nb\nc\n')).stderr).toMatch(/Not verified: the program was edited while the job ran/);
  expect((await run(line, 'a\n')).stderr).toContain('show has changed, so no row');
});

test.each([
  [
    'f.mjs',
    "import fs from 'node:fs'; const v = fs.readdirSync('rules').length + Number(fs.existsSync('extra')); export default () => ({ v });",
  ],
  [
    'f.py:f',
    "import glob\nV = len(glob.glob('rules/*'))\ntry: open('extra'); V += 1\nexcept OSError: pass\ndef f(row): return {'v': V}",
  ],
])('%s reuses nothing once a file appears that it has looked for', nightly(needs('python3')), async (entry, text) => {
  const { dir, run, write } = folder();
  write(entry.split(':')[0]!, text);
  mkdirSync(join(dir, 'rules'));
  write('rules/é', '');
  const last = (rows: string) => run([`./${entry}`, '--reuse'], rows);
  await last('a\n');
  expect(lastLine((await last('a\nb\n')).stderr)).toContain('1 ran, 1 reused');
  write('rules/second', '');
  expect((await last('a\n')).stdout).toBe('line,v\na,2\n');
  write('extra', '');
  expect((await last('a\nb\n')).stdout).toBe('line,v\na,3\nb,3\n');
});

test('Python reuses no answer for an integer that is a float now', nightly(needs('python3')), async () => {
  const { run, write } = folder();
  write('f.py', "def f(row): return {'v': 'is ' + repr(row['n'])}");
  const line = ['./f.py:f', '--input', 'n.csv', '--reuse'];
  write('n.csv', 'n\n1\n');
  await run(line);
  write('n.csv', 'n\n1\n2.5\n');
  expect((await run(line)).stdout).toBe('n,v\n1,is 1.0\n2.5,is 2.5\n');
});

test(
  'after random edits and kills, the output is that of a fresh run, and only new rows and stated repeats are called',
  nightly(),
  async () => {
    const { dir, log, start, write, seen, calls } = folder();
    write(
      'score.ts',
      `import { appendFileSync } from 'node:fs';
    export default ({ id }, { signal }) => {
      appendFileSync(${JSON.stringify(log)}, id + '\\n');
      if (process.env.HANG === String(id)) return new Promise((resolve) => signal.addEventListener('abort', resolve));
      return id % 7 === 0 ? undefined : { square: id * id };
    };`,
    );
    const prng = createPrng(46);
    let next = 1;
    const edited = (before: readonly number[]): number[] => {
      const rows = [...before];
      const anywhere = () => prng.integer(0, rows.length);
      const edits = [
        () => rows.splice(anywhere(), 0, next++, next++),
        () => rows.splice(anywhere(), 1),
        () => rows.splice(anywhere(), 0, ...rows.splice(anywhere(), 5).reverse()),
        () => rows.splice(anywhere(), 1, next++),
        () => rows.splice(anywhere(), 0, rows[anywhere()]!),
      ];
      for (let count = 0; count < 12; count++) edits[prng.integer(0, edits.length)]!();
      return [...rows, next++];
    };
    const begin = (rows: readonly number[], hang = 0) => {
      write('rows.csv', `id\n${rows.join('\n')}\n`);
      const command = [process.execPath, PROGRAM, 'run', './score.ts', '--input', 'rows.csv', '--reuse'];
      return hang === 0 ? start(command.slice(3)) : new Call(dir, ['env', `HANG=${hang}`, ...command]);
    };
    const countOf = (rows: readonly (number | string)[], id: number) => rows.filter((row) => Number(row) === id).length;
    let done: readonly number[] = [];
    let rows = Array.from({ length: 40 }, () => next++);
    for (const kill of ['never', 'in a call', 'at its start', 'in a call', 'never']) {
      const killed = kill === 'never' ? null : edited(rows);
      if (killed !== null) {
        const call = begin(killed, killed.at(-1));
        await call.until(() => (kill === 'in a call' ? countOf(seen(), killed.at(-1)!) > 0 : call.stderr !== ''));
        await call.signalGroup('SIGKILL');
      }
      rows = edited(killed ?? rows);
      const { exit, stdout, stderr } = await begin(rows).ended;
      const fresh = rows.flatMap((id) => (id % 7 === 0 ? [] : [`${id},${id * id}\n`]));
      expect({ exit, stdout }, stderr).toEqual({ exit: 0, stdout: `id,square\n${fresh.join('')}` });
      const called = calls();
      let repeats = 0;
      for (let id = 1; id < next; id++) {
        const [before, between, now] = [countOf(done, id), countOf(killed ?? rows, id), countOf(rows, id)];
        expect(countOf(called, id)).toBeGreaterThanOrEqual(now - before);
        repeats += Math.max(0, countOf(called, id) - Math.max(0, between - before) - Math.max(0, now - between));
      }
      expect(repeats).toBeLessThanOrEqual(killed === null ? 0 : Number(/up to (\d+) ran/.exec(stderr)?.[1] ?? 0));
      done = rows;
    }
  },
);

test('an uncertain row is not sent after an edit, and the repair stays at-most-once without the flag', async () => {
  const { dir, log, start, run, write, seen, calls } = folder();
  const program = [
    '--input',
    'to.txt',
    '-j',
    '1',
    '--',
    writeScript(dir, 'mail', `echo $1 >> ${log}; test $1 != c || exec sleep 600`),
  ];
  write('to.txt', 'a\nb\nc\nd\ne\nf\ng\n');
  const killed = start(['--delivery', 'at-most-once', ...program]);
  await killed.until(() => seen().includes('c'));
  await killed.signalGroup('SIGKILL');
  calls();
  write('to.txt', 'a\nb\nC\nd\ne\nf\nG\n');
  const { exit, stderr } = await run(program);
  expect(calls().join('')).toMatch(/^Gd?e?f$/);
  expect([exit, lastLine(stderr)]).toEqual([3, expect.stringMatching(/^Incomplete: .* uncertain/)]);
});

test(
  'a Python function gets the key that a row had before, also when its column becomes numbers',
  nightly(needs('python3')),
  async () => {
    const { log, run, write, calls } = folder();
    write(
      'score.py',
      `import os
def score(row, context):
    open(${JSON.stringify(log)}, "a").write(f"{row['n']} {context.idempotency_key}\\n")
    if row["n"] == "3": raise ValueError("not now")
    return {"twice": 2 * int(row["n"])}`,
    );
    const line = ['./score.py:score', '--input', 'rows.csv', '--option', 'maxAttempts=1'];
    write('rows.csv', 'n\n1\nn/a\n3\n');
    const first = await run(line);
    calls();
    write('rows.csv', 'n\n1\n2\n3\n');
    const second = await run([...line, '--types', 'n:int64']);
    expect(calls()).toEqual([`2 ${idIn(second)}/1`, `3 ${idIn(first)}/2`]);
    expect(second).toMatchObject({
      stdout: 'n,twice\n1,2\n2,4\n3,6\n',
      stderr: expect.stringContaining('the type of the column "n"'),
    });
  },
);

test('--files reuses a file by its content, unless it changed during its call', async () => {
  const { dir, log, run, write, calls } = folder();
  const script = `echo $1 >> ${log}; cat $1; test ! -e spoil || test $1 != b || { echo other > b; echo B > b; rm spoil; }`;
  const line = ['--reuse', '--files', '{}', '--', writeScript(dir, 'show', script)];
  for (const name of ['a', 'b', 'c', 'spoil']) write(name, `${name.toUpperCase()}\n`);
  expect((await run(line, 'a\nb\nc\n')).stderr).toContain('b changed while the job ran');
  calls();
  utimesSync(join(dir, 'a'), 1, 1);
  write('c', 'new\n');
  expect(await run(line, 'a\nb\nc\n')).toMatchObject({ exit: 0, stdout: 'A\nB\nnew\n' });
  expect(calls()).toEqual(['b', 'c']);
  expect(await run(line, 'a\nmissing\n')).toMatchObject({
    stdout: '',
    stderr: expect.stringMatching(/FILE_FAILED.*missing/),
  });
  expect(calls()).toEqual([]);
});

test('an edited script reuses nothing, and repeats no effects', nightly(), async () => {
  const { dir, log, run, calls } = folder();
  const script = (word: string) => writeScript(dir, 'work', `echo $1 >> ${log}; echo ${word}$1`);
  const line = ['--reuse', '--delivery', 'at-most-once', '--', script('old')];
  const plain = ['--reuse', '--', './work'];
  for (const words of [line, plain]) await run(words, 'a\n');
  calls();
  script('new');
  expect(await run(plain, 'a\n')).toMatchObject({
    stdout: 'newa\n',
    stderr: expect.stringContaining('work has changed'),
  });
  calls();
  expect((await run(line, 'a\nb\n')).stderr).toMatch(/WRONG_STATE: work has changed.*--amend/);
  expect((await run(['--amend', ...line], 'a\nb\n')).stdout).toBe('olda\nnewb\n');
  expect(calls()).toEqual(['b']);
});

test('a changed model reuses nothing, also after a job that has not loaded the function', nightly(), async () => {
  const { run, write } = folder();
  write(
    'f.ts',
    "import { readFileSync } from 'node:fs'; const model = readFileSync('model', 'utf8'); export default () => ({ model });",
  );
  const line = ['./f.ts', '--reuse'];
  write('model', 'one');
  await run(line, 'a\nb\n');
  expect(lastLine((await run(line, 'b\n')).stderr)).toMatch(/0 ran, 1 reused .*nothing ran now/);
  write('model', 'two');
  expect((await run(line, 'b\nc\n')).stdout).toBe('line,model\nb,two\nc,two\n');
});

test(
  'reused rows outlive the earlier run, and --reuse is refused once the last run was cleaned up',
  nightly(),
  async () => {
    const { dir, log, run, calls } = folder();
    const line = ['--reuse', '--', writeScript(dir, 'work', `echo $1 >> ${log}; echo $1`)];
    const runs = new RunFolder(dir);
    const first = await run(line, 'a\n');
    await run(line, 'a\nb\n');
    await removeFinished(runs, idIn(first));
    const last = await run(line, 'c\nb\na\n');
    expect([last.stdout, calls()]).toEqual(['c\nb\na\n', ['a', 'b', 'c']]);
    await removeFinished(runs, idIn(last));
    expect((await run(line, 'c\nd\n')).stderr).toContain('RUN_REMOVED');
    expect(calls()).toEqual([]);
  },
);

test(
  'the directory that a killed command has left without a job does not hide the earlier run',
  nightly(),
  async () => {
    const [one, other] = [folder(), folder()];
    const line = ['--', 'echo {} >> calls; test {} != bad'];
    await one.run(line, 'a\nbad\n');
    await other.run(line, 'a\nb\n');
    const [key = ''] = readdirSync(join(other.dir, '.polaris/runs')).filter((name) => name.includes('-'));
    mkdirSync(join(one.dir, '.polaris/runs', key), { mode: 0o700 });
    one.calls();
    expect(idIn(await one.run(line, 'a\nb\n'))).toBe(key);
    expect(one.calls()).toEqual(['b']);
  },
);

test('a command with effects does not start beside a process that works on its earlier input', async () => {
  const { start, run, write, seen } = folder();
  const line = ['--input', 'to.txt', '--delivery', 'at-most-once', '--', 'echo {} >> calls; exec sleep 600'];
  write('to.txt', 'a\n');
  const busy = start(line);
  await busy.until(() => seen().length > 0);
  write('to.txt', 'b\n');
  expect((await run(line)).stderr).toContain(`ALREADY_RUNNING: process ${busy.process.pid}`);
  await busy.signalGroup('SIGKILL');
});

test.each([
  [['--reuse', '--', 'echo', '{}', '{point}'], '{point}'],
  [['--reuse', 'http', 'url=http://127.0.0.1:1/{point}'], '{point}'],
  [['--reuse', '--start', '0', '--end', '2', '--', 'echo'], 'needs the rows'],
  [['--reuse', 'perPoint=false', '--', 'cat'], 'once for each row'],
  [['--files', 'path', '--', 'cat'], 'names no column; the input has {}'],
])('%j is refused before anything runs', async (words, cause) => {
  const { stderr } = await folder().run(words, 'a\n');
  expect([stderr.includes('USAGE'), stderr]).toEqual([true, expect.stringContaining(cause)]);
});
