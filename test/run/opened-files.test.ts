/**
 * The files that a function opens beside its code: which of them count, and what a command says when they have changed.
 */

import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { stampAt } from '../../src/base/system/file-version.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { changedOpenedFiles, inheritOpenedFiles, knowsOpenedFiles } from '../../src/run/versions/opened-files.ts';
import {
  OPENED_FILES_MAX,
  OpenedRecord,
  openedDirOf,
  SELECTED_FILES_MAX,
} from '../../src/worker/jobhost/function/opened-record.ts';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly, nightlyUnless } from '../support/tiers.ts';
import { Call } from './calls.ts';
import { polarisIn } from './in-process.ts';

function enterProject(files: Readonly<Record<string, string>>): void {
  const before = process.cwd();
  process.chdir(testDirectory());
  onTestFinished(() => process.chdir(before));
  write(files);
}

function write(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}

const lineOf = (entry: string, ...words: string[]) => ['run', entry, '--input', 'in.csv', '-j', '1', ...words];
const run = (entry: string, ...words: string[]) => polarisIn('.', lineOf(entry, ...words));

function recordOfOnlyJob(): OpenedRecord {
  const folder = new RunFolder();
  const directory = openedDirOf(folder.dirOf(folder.ids()[0]!));
  return new OpenedRecord(join(directory, readdirSync(directory).find((name) => name !== 'watch.json')!));
}

const LANGUAGES = [
  {
    name: 'JavaScript',
    options: { tags: ['process'] },
    file: 'f.mjs',
    entry: 'f.mjs',
    manyOpens: `import fs, { readFileSync } from 'node:fs';
      import { readFile } from 'node:fs/promises';
      import { text } from 'node:stream/consumers';
      for (const path of ['model', '../code/beside', '../outside', 'in.csv', 'node_modules/a/data']) readFileSync(path);
      export default async (row) => {
        await readFile(process.cwd() + '/settings');
        fs.existsSync('absent1') || fs.statSync('absent2', { throwIfNoEntry: false });
        if (!fs.existsSync('made')) fs.mkdirSync('made', { recursive: true });
        await text(fs.createReadStream('langs/' + row.lang + '.txt'));
        for (const path of [row.path, 'photos/' + row.name, 'photos/' + row.id + '.gif', 'cache']) readFileSync(path);
        fs.appendFileSync('cache', 'x');
        fs.writeFileSync('tmp' + row.id, '');
        readFileSync('tmp' + row.id);
      };`,
    stalling: `import { existsSync, readFileSync, writeFileSync } from 'node:fs';
      const model = readFileSync('model', 'utf8');
      export default async (row) => {
        if (row.id === 1 && existsSync('fail')) throw new Error('no');
        if (row.id === 1 && existsSync('stall')) await new Promise(() => writeFileSync('stalled', ''));
        return { model };
      };`,
    flood: `import { readFileSync } from 'node:fs';
      export default (row) => { for (let at = 0; at < row.count; at++) readFileSync('parts/part-' + at); };`,
  },
  {
    name: 'Python',
    options: needs('python3'),
    file: 'f.py',
    entry: 'f.py:f',
    manyOpens: `import os, pathlib, pickle
pickle.dumps([os.path.isfile, pathlib.Path.exists])
for path in ["model", "../code/beside", "../outside", "in.csv", "node_modules/a/data"]: open(path).close()
async def f(row):
    pathlib.Path("settings").resolve().read_text()
    os.path.isfile("absent1") or pathlib.Path("absent2").exists()
    if not os.path.exists("made"): os.makedirs("made", exist_ok=True)
    os.close(os.open(f"langs/{row['lang']}.txt", os.O_RDONLY))
    for path in [row["path"], "photos/" + row["name"], f"photos/{row['id']}.gif", "cache"]: open(path).close()
    with open("cache", "a") as cache: cache.write("x")
    open(f"tmp{row['id']}", "w").close()
    open(f"tmp{row['id']}").close()
`,
    stalling: `import os, threading
model = open("model").read()
def f(row):
    if row["id"] == 1 and os.path.exists("fail"): raise ValueError("no")
    if row["id"] == 1 and os.path.exists("stall"):
        open("stalled", "w").close()
        threading.Event().wait()
    return {"model": model}
`,
    flood: `def f(row):
    for at in range(row["count"]): open(f"parts/part-{at}").close()
`,
  },
];

for (const { name, options, file, entry, manyOpens, stalling, flood } of LANGUAGES) {
  const onceInGate = nightlyUnless(name === LANGUAGES[0]?.name);
  describe(name, options, () => {
    test('models and settings count, and not data, packages, the input or what the function writes', async () => {
      const ids = Array.from({ length: SELECTED_FILES_MAX + 8 }, (_, id) => id);
      const photos = ids.flatMap((id) => [`photos/p${id}.jpg`, `photos/n${id}.png`, `photos/${id}.gif`]);
      const others = ['model', 'settings', 'cache', 'langs/de.txt', 'node_modules/a/data'];
      enterProject({ [`code/${file}`]: manyOpens, 'code/beside': '', outside: '', 'work/in.csv': '' });
      process.chdir('work');
      write(Object.fromEntries([...photos, ...others].map((path) => [path, ''])));
      const rows = (lang: string) => ids.map((id) => `${id},./photos/p${id}.jpg,n${id}.png,${lang}\n`).join('');
      write({ 'in.csv': `id,path,name,lang\n${rows('de')}` });
      const { exit, stderr } = await run(`../code/${entry}`);
      expect([exit, stderr]).toEqual([0, expect.not.stringContaining('has read')]);
      expect(recordOfOnlyJob().codeFiles.sort()).toEqual([
        '../code/beside',
        'absent1',
        'absent2',
        'langs/de.txt',
        'model',
        'settings',
      ]);
    });

    test(
      'after a model is replaced, an unfinished job needs --amend, and a finished one starts anew',
      onceInGate,
      async () => {
        enterProject({ [file]: stalling, 'in.csv': 'id,x\n0,a\n1,b\n', model: 'one', fail: '' });
        const words = ['--option', 'maxAttempts=1'];
        expect((await run(`./${entry}`, ...words)).exit).toBe(3);

        // A checkout is not a change, and the record outlives the kill.
        for (const path of ['model', 'fail']) rmSync(path);
        write({ model: 'one', stall: '' });
        const killed = new Call('.', [process.execPath, PROGRAM, ...lineOf(`./${entry}`, '--option', 'maxAttempts=3')]);
        await killed.until(() => existsSync('stalled'));
        expect((await killed.kill()).stderr).not.toContain('has read');

        rmSync('stall');
        write({ model: 'two' });
        for (const cell of ['repaired', 'b']) {
          write({ 'in.csv': `id,x\n0,a\n1,${cell}\n` });
          const refusal = expect.stringMatching(/model, .* nothing ran. Add --amend/);
          expect(await run(`./${entry}`)).toMatchObject({ stdout: '', stderr: refusal });
        }
        const { stdout, stderr } = await run(`./${entry}`, '--option', 'maxAttempts=3', '--amend');
        expect(stdout).toBe('id,x,model\n0,a,one\n1,b,two\n');
        expect(stderr).toMatch(
          /warning: model, .* the 1 point done so far came from its earlier .*--again.*\nContinuing/s,
        );
        expect((await run(`./${entry}`, '--reuse')).stderr).toContain('NOTHING RAN');

        write({ model: 'one' });
        expect((await run(`./${entry}`, '--reuse')).stdout).toBe('id,x,model\n0,a,one\n1,b,one\n');
      },
    );

    test('the record has a bound', nightly(), async () => {
      const count = OPENED_FILES_MAX + 5;
      const parts = Array.from({ length: count }, (_, at) => [`parts/part-${at}`, '']);
      enterProject({ [file]: flood, 'in.csv': `count,x\n${count},a\n`, ...Object.fromEntries(parts) });
      expect((await run(`./${entry}`)).exit).toBe(0);
      expect(recordOfOnlyJob().codeFiles).toHaveLength(OPENED_FILES_MAX);
    });
  });
}

test(
  'Python counts a model that a native library reads, a module, and a database that it only reads',
  needs('python3'),
  async () => {
    const code = `import sqlite3, sys
sys.path.append("lib")
import helper
MODEL, RESULT = "net.onnx", "scored.csv"
def f(row, weights):
    sqlite3.connect("file:lookup.db?mode=ro", uri=True).execute("SELECT * FROM t").fetchall()
    with sqlite3.connect("cache.db") as cache: cache.execute("INSERT INTO t VALUES (1)")
`;
    const empty = { 'net.onnx': '', 'w.safetensors': '', 'scored.csv': '', 'lib/helper.py': '' };
    enterProject({ 'code/f.py': code, 'in.csv': 'id,x\n0,a\n1,b\n', ...empty });
    const prepare = `import compileall, sqlite3
compileall.compile_dir("lib")
for name in "lookup.db", "cache.db": sqlite3.connect(name).execute("CREATE TABLE t (n)")`;
    execFileSync('python3', ['-c', prepare]);
    const { exit, stderr } = await run('./code/f.py:f', 'params.weights=w.safetensors');
    expect([exit, stderr]).toEqual([0, expect.not.stringContaining('has read')]);
    expect(recordOfOnlyJob().codeFiles.sort()).toEqual(['lib/helper.py', 'lookup.db', 'net.onnx', 'w.safetensors']);
  },
);

test('a model that is replaced before any point is done gets no warning', nightly({ tags: 'process' }), async () => {
  const code = `import { readFileSync } from 'node:fs';
    export default () => JSON.parse(readFileSync('model', 'utf8'));`;
  enterProject({ 'f.mjs': code, 'in.csv': 'id,x\n0,a\n', model: 'broken' });
  expect((await run('./f.mjs', '--option', 'maxAttempts=1')).exit).toBe(3);
  write({ model: '1' });
  expect(await run('./f.mjs')).toMatchObject({ exit: 0, stderr: expect.not.stringContaining('has read') });
});

test.for([
  ['f.py:f', 'import os\ndef f(row): return [open("model").read(), os.system("printf second > model")][0]'],
  [
    'f.mjs',
    `import { execSync } from 'node:child_process';
    import { readFileSync } from 'node:fs';
    export default () => [readFileSync('model', 'utf8'), execSync('printf second > model')][0];`,
  ],
] as const)('rows of %s from two contents of a model are not verified', needs('python3'), async ([entry, code]) => {
  enterProject({ [entry.replace(':f', '')]: code, 'in.csv': 'id,x\n0,a\n1,b\n', model: 'one' });
  const stderr = expect.stringMatching(/\nNot verified: model, .*--amend.*\n$/);
  expect(await run(`./${entry}`)).toMatchObject({ exit: 3, stderr });
});

test.for([
  [
    'f.py:f',
    `import os, subprocess
def f(row):
    if not os.path.exists("fetched"): subprocess.run(["touch", "fetched"])
    os.system(f"printf {row['x']} > scratch")
    return open("fetched").read() + open("scratch").read()`,
  ],
  [
    'f.mjs',
    `import { execFile, execSync } from 'node:child_process';
    import { existsSync, readFileSync } from 'node:fs';
    import { promisify } from 'node:util';
    export default async (row) => {
      if (!existsSync('fetched')) await promisify(execFile)('touch', ['fetched']);
      execSync('printf ' + row.x + ' > scratch');
      return readFileSync('fetched', 'utf8') + readFileSync('scratch', 'utf8');
    };`,
  ],
] as const)('what a child process of %s writes is no changed model', needs('python3'), async ([entry, code]) => {
  enterProject({ [entry.replace(':f', '')]: code, 'in.csv': 'id,x\n0,a\n1,b\n' });
  expect(await run(`./${entry}`)).toMatchObject({ exit: 0, stderr: expect.not.stringContaining('has read') });
});

test.for([
  ['has only made rows fail is a repair', 'row.id === 0', 'true', 0, /Verified/],
  ['rows have done without is not verified', "!existsSync('extra')", "existsSync('extra')", 3, /Not verified: extra/],
] as const)('a supplied file that %s', { tags: 'process' }, async ([, skips, passes, exit, line]) => {
  const code = `import { existsSync, readFileSync } from 'node:fs';
    export default (row) => {
      if (row.id === 1 && !${passes}) throw new Error('no');
      return ${skips} ? 'default' : readFileSync('extra', 'utf8');
    };`;
  enterProject({ 'f.mjs': code, 'in.csv': 'id,x\n0,a\n1,b\n' });
  expect((await run('./f.mjs', '--option', 'maxAttempts=1')).exit).toBe(3);
  write({ extra: 'one' });
  expect(await run('./f.mjs')).toMatchObject({ exit, stderr: expect.stringMatching(line) });
});

describe('a file that the function had no time to hash', () => {
  function recordStamp(prepare = () => {}): void {
    enterProject({ model: 'one' });
    prepare();
    const directory = openedDirOf(new RunFolder().dirOf('run'));
    mkdirSync(directory, { recursive: true });
    appendFileSync(join(directory, 'job'), '\n{"kind":"read","pa');
    const stamp = stampAt('model');
    new OpenedRecord(join(directory, 'job')).append({ kind: 'read', path: 'model', among: null, stamp, sha256: null });
  }

  test('has changed if its time has', async () => {
    recordStamp();
    utimesSync('model', 1, 1);
    expect(await changedOpenedFiles('run', 'job')).toEqual(['model']);
  });

  test('is the same in a copy that has its size and its time', async () => {
    recordStamp(() => utimesSync('model', 1, 1));
    write({ copy: 'one' });
    utimesSync('copy', 1, 1);
    renameSync('copy', 'model');
    for (const _ of ['unhashed', 'hashed']) expect(await changedOpenedFiles('run', 'job')).toEqual([]);
    write({ model: 'two' });
    utimesSync('model', 1, 1);
    expect(await changedOpenedFiles('run', 'job')).toEqual(['model']);
  });

  test('is compared by content after the first check, also for a job that inherits it', async () => {
    recordStamp();
    expect(await changedOpenedFiles('run', 'job')).toEqual([]);
    expect(knowsOpenedFiles('next', 'heir')).toBe(false);
    inheritOpenedFiles({ runId: 'run', jobId: 'job' }, { runId: 'next', jobId: 'heir' });
    rmSync(new RunFolder().dirOf('run'), { recursive: true });
    utimesSync('model', 1, 1);
    expect(await changedOpenedFiles('next', 'heir')).toEqual([]);
    write({ model: 'two' });
    expect(await changedOpenedFiles('next', 'heir')).toEqual(['model']);
    rmSync('model');
    expect(await changedOpenedFiles('next', 'heir')).toEqual(['model']);
  });
});
