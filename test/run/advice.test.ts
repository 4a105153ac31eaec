// @module-tag process
/**
 * Each piece of advice of `polaris run` is followed. It must give the right result, and run only the rows that it
 * announces.
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { polarisIn } from './in-process.ts';

interface Step {
  /** These files are written first, and null removes one. While `broken` exists, the rows that it has fail. */
  readonly files?: { readonly [name: string]: string | null };
  /** These commands of `polaris` run before, such as `job cancel`. */
  readonly before?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly words: string;
}

interface Story {
  readonly title: string;
  /** The last of these commands gives the advice. */
  readonly steps: readonly Step[];
  readonly advice: RegExp;
  /** Users meet it rarely, so only the nightly tier follows it. */
  readonly isRare?: true;
  /** Each way to follow it, with the rows that it runs and its output. */
  readonly ways: readonly (Step & { readonly calls: string; readonly output: string })[];
}

const SCRIPT = 'echo "$2" >> calls; ! grep -qsx "$2" broken && echo "$1$2"';
const functionOf = (version: string) => `import { appendFileSync } from 'node:fs';
export default ({ id }) => {
  appendFileSync('calls', id + '\\n');
  if (id === 'b' && '${version}' === 'old') throw new Error('bad row');
  return '${version}' + id;
};`;
const calledWith = (body: string) =>
  `import { appendFileSync, existsSync, readFileSync } from 'node:fs';\nexport default ({ id }) => { appendFileSync('calls', id + '\\n'); ${body} };`;
const CRASHING = calledWith("if (id === 'b' && existsSync('broken')) process.kill(process.pid, 'SIGKILL'); return id;");
const READING = calledWith("return id + readFileSync('rate', 'utf8');");
const TYPED = calledWith("if (id === 'b') throw new Error('no number'); return typeof id;");
const EXPORTED = '--input rows.csv -j 1 -- work {row.id}';
const exported = (version: string) => ({ 'BASH_FUNC_work%%': `() { sh work.sh ${version} "$1"; }` });
const rows = (...ids: readonly string[]) => ({ 'rows.csv': `id\n${ids.join('\n')}\n` });
const program = (flags = '', version = 'old') => `--input rows.csv -j 1 ${flags} -- sh work.sh ${version} {row.id}`;
const calling = (flags = '') => `./f.mjs --input rows.csv -j 1 --option maxAttempts=1 ${flags}`;
const [ONCE, BROKEN, MENDED] = ['--delivery at-most-once', { ...rows('a', 'b'), broken: 'b\n' }, { broken: null }];
const TRIAL = '--option pauseAfter=1';

const STORIES: readonly Story[] = [
  {
    title: 'failed rows',
    steps: [{ files: BROKEN, words: program() }],
    advice: /the same command runs what is missing. To apply a repaired command line .* add --amend/,
    ways: [
      { files: MENDED, words: program(), calls: 'b', output: 'olda oldb' },
      { files: MENDED, words: program('--amend', 'new'), calls: 'b', output: 'olda newb' },
    ],
  },
  {
    title: 'changed code',
    steps: [
      { files: { ...rows('a', 'b'), 'f.mjs': functionOf('old') }, words: calling() },
      { files: { 'f.mjs': functionOf('new') }, words: calling() },
    ],
    advice: /the code has changed.*--amend.*--again/,
    ways: [
      { words: calling('--amend'), calls: 'b', output: 'id,result a,olda b,newb' },
      { words: calling('--again'), calls: 'a b', output: 'id,result a,newa b,newb' },
    ],
  },
  {
    title: 'another delivery',
    steps: [
      { files: BROKEN, words: program() },
      { files: MENDED, words: program(ONCE) },
    ],
    advice: /Leave out --delivery to continue it, or start over with --again/,
    ways: [
      { words: program(), calls: 'b', output: 'olda oldb' },
      { words: program(`${ONCE} --again`), calls: 'a b', output: 'olda oldb' },
    ],
  },
  {
    title: 'other arguments beside an unfinished job with effects',
    steps: [{ files: rows('a', 'b'), words: program(`${ONCE} ${TRIAL}`) }, { words: program(ONCE, 'new') }],
    advice: /Add --amend to apply the change to the rows that are left, or --again/,
    ways: [
      { words: program(`${ONCE} --amend`, 'new'), calls: 'b', output: 'olda newb' },
      { words: program(`${ONCE} --again`, 'new'), calls: 'a b', output: 'newa newb' },
    ],
  },
  {
    title: 'rows that a spreadsheet has respelled',
    isRare: true,
    steps: [
      { files: rows('007', 'b'), words: program(`${ONCE} ${TRIAL}`) },
      { files: rows('7', 'c'), words: program(ONCE) },
    ],
    advice: /another spelling.*Add --amend to keep them as done, or --again/,
    ways: [
      { words: program(`${ONCE} --amend`), calls: 'c', output: 'old007 oldc' },
      { words: program(`${ONCE} --again`), calls: '7 c', output: 'old7 oldc' },
    ],
  },
  {
    title: 'a longer input',
    steps: [
      { files: rows('a'), words: program(ONCE) },
      { files: rows('a', 'b'), words: program(ONCE) },
    ],
    advice: /had done 1 of them, and --reuse runs only the others, if it is given from the start/,
    ways: [{ files: rows('a', 'b', 'c'), words: program(`${ONCE} --reuse`), calls: 'c', output: 'olda oldb oldc' }],
  },
  {
    title: 'a named run whose rows cannot move',
    isRare: true,
    steps: [
      { files: BROKEN, words: `${program('--run-name n')} {#}` },
      { files: { ...rows('c', 'a', 'b'), ...MENDED }, words: `${program('--run-name n')} {#}` },
    ],
    advice: /Restore it to continue that job, or use --again/,
    ways: [
      { files: rows('a', 'b'), words: `${program('--run-name n')} {#}`, calls: 'b', output: 'olda oldb' },
      { words: `${program('--run-name n --again')} {#}`, calls: 'c a b', output: 'oldc olda oldb' },
    ],
  },
  {
    title: 'a changed file of a done row',
    steps: [
      { files: { ...rows('a', 'b'), a: '1', b: '2' }, words: program(TRIAL) },
      { files: { a: '11' }, words: program() },
    ],
    advice: /a, which a done row names, has changed.*Add --amend to keep the rows that are done, or --again/,
    ways: [
      { words: program('--amend'), calls: 'b', output: 'olda oldb' },
      { words: program('--again'), calls: 'a b', output: 'olda oldb' },
    ],
  },
  {
    title: 'a pause for failures',
    steps: [{ files: { ...rows('b', 'a'), broken: 'b\n' }, words: program('--option tolerate=0') }],
    advice: /To go on in spite of failures, add --option tolerate=100%/,
    ways: [{ files: MENDED, words: program('--option tolerate=100%'), calls: 'b a', output: 'oldb olda' }],
  },
  {
    title: 'a trial',
    steps: [{ files: rows('a', 'b'), words: program(TRIAL) }],
    advice: /repeat the same command without pauseAfter, or with a larger one/,
    ways: [
      { words: program(), calls: 'b', output: 'olda oldb' },
      { words: program('--option pauseAfter=5'), calls: 'b', output: 'olda oldb' },
    ],
  },
  {
    title: 'finished effects',
    steps: [{ files: rows('a'), words: program(ONCE) }, { words: program(ONCE) }],
    advice: /Add --again to repeat them, or --run-name NAME to skip the finished work/,
    ways: [
      { words: program(`${ONCE} --run-name n`), calls: '', output: 'olda' },
      { words: program(`${ONCE} --again`), calls: 'a', output: 'olda' },
    ],
  },
  {
    title: 'a cancelled job',
    isRare: true,
    steps: [
      { files: rows('a', 'b'), words: program(TRIAL) },
      { before: ['job cancel ID'], words: program() },
    ],
    advice: /cancelled.*Add --amend to finish it, or --again/,
    ways: [
      { words: program('--amend'), calls: 'b', output: 'olda oldb' },
      { words: program('--again'), calls: 'a b', output: 'olda oldb' },
    ],
  },
  {
    title: 'nothing to amend',
    isRare: true,
    steps: [{ files: rows('a'), words: program('--amend') }],
    advice: /Leave out --amend to run all rows/,
    ways: [{ words: program(), calls: 'a', output: 'olda' }],
  },
  {
    title: 'an uncertain row',
    isRare: true,
    steps: [{ files: { ...rows('a', 'b'), 'f.mjs': CRASHING, broken: '' }, words: calling(ONCE) }],
    advice: /runs them again only after: polaris job retry --uncertain/,
    ways: [
      {
        files: MENDED,
        before: ['job retry --uncertain'],
        words: calling(ONCE),
        calls: 'b',
        output: 'id,result a,a b,b',
      },
    ],
  },
  {
    title: 'an uncertain row, after its code was amended',
    isRare: true,
    steps: [
      { files: { ...rows('a', 'b'), 'f.mjs': functionOf('old') }, words: calling(ONCE) },
      { files: { 'f.mjs': functionOf('new') }, words: calling(`${ONCE} --amend`) },
      { before: ['job retry --uncertain'], words: calling(ONCE) },
    ],
    advice: /the code has changed.*--amend/,
    ways: [{ words: calling(`${ONCE} --amend`), calls: 'b', output: 'id,result a,olda b,newb' }],
  },
  {
    title: 'a spent budget',
    isRare: true,
    steps: [{ files: { ...rows('a', 'b'), 'f.mjs': functionOf('new') }, words: calling('--option budget=requests:1') }],
    advice: /repeat the same command with a higher budget/,
    ways: [{ words: calling('--option budget=requests:5'), calls: 'b', output: 'id,result a,newa b,newb' }],
  },
  {
    title: 'reuse after a change of the code',
    isRare: true,
    steps: [
      { files: { ...rows('a'), 'f.mjs': functionOf('old') }, words: calling('--reuse') },
      { files: { ...rows('a', 'b'), 'f.mjs': functionOf('new') }, words: calling('--reuse') },
    ],
    advice: /with --amend they are, if it is given from the start/,
    ways: [
      {
        files: { ...rows('a', 'b', 'c'), 'f.mjs': functionOf('newer') },
        words: calling('--reuse --amend'),
        calls: 'c',
        output: 'id,result a,newa b,newb c,newerc',
      },
    ],
  },
  {
    title: 'rows with effects that an unfinished job over another input has done',
    isRare: true,
    steps: [
      { files: { 'first.csv': 'id\na\nb\n' }, words: program(`${ONCE} ${TRIAL}`).replace('rows', 'first') },
      { files: rows('c', 'e', 'f'), words: program(`${ONCE} --option pauseAfter=2`) },
      { files: rows('a', 'c', 'e', 'd'), words: program(`${ONCE} --reuse`) },
    ],
    advice: /Remove those rows from this input, or add --amend to run them again/,
    ways: [
      { files: rows('c', 'e', 'd'), words: program(`${ONCE} --reuse`), calls: 'd', output: 'oldc olde oldd' },
      { words: program(`${ONCE} --reuse --amend`), calls: 'a d', output: 'olda oldc olde oldd' },
    ],
  },
  {
    title: 'a field that amend cannot change',
    isRare: true,
    steps: [{ files: rows('a', 'b'), words: program(`${ONCE} ${TRIAL}`) }, { words: program(`${ONCE} stdout=log`) }],
    advice: /Its own command continues it, and --amend cannot change stdout. Use --again/,
    ways: [
      { words: program(ONCE), calls: 'b', output: 'olda oldb' },
      { words: program(`${ONCE} stdout=log --again`), calls: 'a b', output: '' },
    ],
  },
  {
    title: 'a field that job set has changed',
    isRare: true,
    steps: [
      { files: BROKEN, words: program() },
      { before: ['job set ID command=["sh","work.sh","set","{row.id}"]'], words: program() },
    ],
    advice: /the job keeps its changed command; --amend goes back to this command's/,
    ways: [{ files: MENDED, words: program('--amend'), calls: 'b', output: 'olda oldb' }],
  },
  {
    title: 'a file that has changed between two rows',
    isRare: true,
    steps: [
      { files: { ...rows('a', 'b'), 'f.mjs': READING, rate: '1' }, words: calling(TRIAL) },
      { files: { rate: '22' }, words: calling() },
    ],
    advice: /--amend.*--again/,
    ways: [
      { words: calling('--amend'), calls: 'b', output: 'id,result a,a1 b,b22' },
      { words: calling('--again'), calls: 'a b', output: 'id,result a,a22 b,b22' },
    ],
  },
  {
    title: 'a changed shell function',
    isRare: true,
    steps: [
      { files: BROKEN, env: exported('old'), words: EXPORTED },
      { files: MENDED, env: exported('new'), words: EXPORTED },
    ],
    advice: /work or work.sh has changed.*--amend.*--again to run all rows/,
    ways: [{ env: exported('new'), words: `--again ${EXPORTED}`, calls: 'a b', output: 'newa newb' }],
  },
  {
    title: 'an option that a job keeps',
    isRare: true,
    steps: [{ files: BROKEN, words: program() }, { words: program('--option notifyPauses=false') }],
    advice: /the job keeps .*only a new one, with --again, can differ/,
    ways: [{ files: MENDED, words: program('--option notifyPauses=false --again'), calls: 'a b', output: 'olda oldb' }],
  },
  {
    title: 'types that a repair keeps',
    isRare: true,
    steps: [
      { files: { ...rows('1', 'b'), 'f.mjs': TYPED }, words: calling() },
      { files: rows('1', '2'), words: calling() },
    ],
    advice: /In a new run, --types sets the type from the start/,
    ways: [{ words: calling('--types id:int64 --again'), calls: '1 2', output: 'id,result 1,number 2,number' }],
  },
  {
    title: 'a table that is read as a list',
    isRare: true,
    steps: [{ files: { list: 'id,age\na,1\nb,2\n' }, words: '--input list -- true {}' }],
    advice: /add --type csv to read its columns/,
    ways: [{ words: '--input list --type csv -j 1 -- sh work.sh old {row.id}', calls: 'a b', output: 'olda oldb' }],
  },
  {
    title: 'text above the table',
    isRare: true,
    steps: [{ files: { 'rows.csv': 'Report\nid,age\na,1\nb,2\n' }, words: program() }],
    advice: /--skip-rows 1/,
    ways: [{ words: program('--skip-rows 1'), calls: 'a b', output: 'olda oldb' }],
  },
];

test('--reuse is not advised to a command that it would refuse', nightly(), async () => {
  const dir = testDirectory();
  const words = ['run', '--delivery', 'at-most-once', 'stdin=text', '--', 'cat'];
  await polarisIn(dir, words, { stdin: 'a\n' });
  const { stderr } = await polarisIn(dir, words, { stdin: 'a\nb\n' });
  expect([stderr.includes('had done 1 of'), stderr.includes('--reuse')]).toEqual([true, false]);
});

const spaced = (text: string) => text.trim().replaceAll('\n', ' ');

// The gate follows the first way of each story. The others mostly start over.
for (const { title, steps, advice, isRare, ways } of STORIES) {
  for (const [at, way] of ways.entries())
    test(`${title}: ${way.words}`, at === 0 && isRare !== true ? {} : nightly(), async () => {
      const dir = testDirectory();
      let said = '';
      const run = async ({ files = {}, before = [], env = {}, words }: Step) => {
        for (const [name, text] of Object.entries({ calls: null, ...files })) {
          if (text === null) rmSync(join(dir, name), { force: true });
          else writeFileSync(join(dir, name), text);
        }
        for (const command of before) {
          const { exit, stderr } = await polarisIn(
            dir,
            command.replace('ID', /job ([\da-f-]{8,})/.exec(said)?.[1] ?? '').split(' '),
          );
          expect(exit, stderr).toBe(0);
        }
        return polarisIn(dir, ['run', ...words.trim().split(/ +/)], { env });
      };
      writeFileSync(join(dir, 'work.sh'), SCRIPT);
      for (const step of steps) said = (await run(step)).stderr;
      expect(said).toMatch(advice);

      const { exit, stdout, stderr } = await run(way);
      const calls = existsSync(join(dir, 'calls')) ? readFileSync(join(dir, 'calls'), 'utf8') : '';
      expect([exit, spaced(calls), spaced(stdout)], stderr).toEqual([0, way.calls, way.output]);
    });
}
