// @module-tag process
/**
 * The wheel and the archive as a user has them: installed without an index, and run with a PATH that has no Node.js.
 */

import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { asyncBufferFromFile, parquetReadObjects } from 'hyparquet';
import { parquetWriteBuffer } from 'hyparquet-writer';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { platformTag } from '../../bin/wheel/platform-tag.ts';
import { PACKAGE_DIR, packageVersion } from '../../src/base/system/package.ts';
import { needs } from '../support/needs.ts';
import { NO_CLOUD } from '../support/no-cloud.ts';
import { NO_CLUSTER } from '../support/no-cluster.ts';
import { nightly } from '../support/tiers.ts';

const run = promisify(execFile);
const IDS = Array.from({ length: 640 }, (_, id) => id);

/** Only the fresh environment has this module. It logs each call, and holds the last row while HOLD is set. */
const MODEL = `
import os, threading
def predict(id):
    with open(os.environ["CALLS"], "a") as calls: calls.write(f"{id}\\n")
    if id == ${IDS.length - 1} and "HOLD" in os.environ: threading.Event().wait(120)
    return id * id
`;

describe('the wheel', nightly(needs('pip', 'portable Node.js')), () => {
  let [top, venv, archive, wheel, cwd] = ['', '', '', '', ''];
  let killed: ChildProcess | undefined;

  const options = (more: object = {}) => ({
    cwd,
    env: { ...NO_CLOUD, ...NO_CLUSTER, HOME: top, PATH: join(venv, 'bin'), CALLS: `${cwd}.calls`, ...more },
  });
  const sh = (line: string, more?: object) => run('/bin/sh', ['-c', line], options(more));
  const write = (name: string, content: string | Buffer): void =>
    writeFileSync(join(cwd, name), content, { mode: 0o755 });
  const calls = (): string[] =>
    existsSync(`${cwd}.calls`) ? readFileSync(`${cwd}.calls`, 'utf8').trim().split('\n') : [];

  beforeAll(async () => {
    top = cwd = mkdtempSync(join(tmpdir(), 'polaris-wheel-test-'));
    venv = join(top, 'my env');
    const built = await run(process.execPath, ['--import', 'tsx', 'bin/wheel/main.ts', top], { cwd: PACKAGE_DIR });
    [archive = '', wheel = ''] = built.stdout.trim().split('\n').slice(-2);
    await run('python3', ['-m', 'venv', '--without-pip', venv]);
    await run('python3', ['-m', 'pip', '--python', join(venv, 'bin/python'), 'install', '--no-index', wheel]);
    const packages = await sh(`python -c 'import site; print(site.getsitepackages()[0])'`);
    writeFileSync(join(packages.stdout.trim(), 'model.py'), MODEL);
  });
  beforeEach(() => {
    cwd = mkdtempSync(join(top, 'work-'));
  });
  afterEach(() => void killed?.kill('SIGKILL'));
  afterAll(() => rmSync(top, { recursive: true, force: true, maxRetries: 5 }));

  async function doneCount(): Promise<number> {
    return JSON.parse((await sh('polaris job list -o json')).stdout).jobs[0].progress.done;
  }

  /**
   * Kills the command when it has committed rows and holds the last one. The repeat must leave out as many as were
   * committed.
   */
  async function killAndRepeat(line: string) {
    const child = spawn('/bin/sh', ['-c', `exec ${line}`], { ...options({ HOLD: '1' }), stdio: 'ignore' });
    killed = child;
    const ended = once(child, 'exit');
    await expect.poll(() => child.exitCode !== null || calls().includes(String(IDS.length - 1))).toBe(true);
    expect(child.exitCode).toBeNull();
    await expect.poll(doneCount).toBeGreaterThan(0);
    const committed = await doneCount();
    child.kill('SIGKILL');
    await ended;
    const repeated = await sh(line, { CALLS: `${cwd}.again` });
    expect(readFileSync(`${cwd}.again`, 'utf8').trim().split('\n').length).toBeLessThanOrEqual(IDS.length - committed);
    return repeated;
  }

  test('it has at most 100 MB, the version of the npm package, and the licences of what it carries', async () => {
    const version = packageVersion();
    expect(basename(wheel)).toBe(`polarisd-${version}-py3-none-${platformTag(process)}.whl`);
    expect(statSync(wheel).size).toBeLessThanOrEqual(100e6);
    write(
      'about.py',
      `import importlib.metadata, polarisd
text = importlib.metadata.distribution("polarisd").read_text("licenses/THIRD-PARTY-LICENSES")
for words in "Node.js is licensed", "The LevelDB Authors", "DuckDB Foundation", "RE2 Authors", "Evan Wallace", "Go Authors", "= fastify", "= tsx", "= preact", "= @aws-sdk/client-s3":
    assert words in text, words
print(polarisd.__version__)`,
    );
    expect((await sh('! command -v node && polaris --version && python about.py')).stdout).toBe(
      `${version}\n${version}\n`,
    );
  });

  test('polaris run of a function over Parquet continues after kill -9', async () => {
    write(
      'embed.py',
      'import model\ndef embed(rows): return [{"vector": [model.predict(row["id"]), 0.5]} for row in rows]\n',
    );
    write('docs.parquet', Buffer.from(parquetWriteBuffer({ columnData: [{ name: 'id', data: IDS, type: 'INT32' }] })));
    const { stderr } = await killAndRepeat(
      'polaris run ./embed.py:embed --input docs.parquet --chunk 64 -o parquet > out.parquet',
    );
    expect(stderr).toContain('Verified: 640 of 640');
    const rows = await parquetReadObjects({ file: await asyncBufferFromFile(join(cwd, 'out.parquet')) });
    expect(rows).toEqual(IDS.map((id) => ({ id, vector: [id * id, 0.5] })));
  });

  test('a job type in TypeScript runs with the packages of the wheel', async () => {
    mkdirSync(join(cwd, 'jobs/typed'), { recursive: true });
    write(
      'jobs/typed/index.ts',
      `import { PolarisError, type TaskContext } from 'polarisd';
      export class Typed { async work(task: TaskContext) { for await (const _ of task.points()) await task.emit({ name: PolarisError.name }); } }`,
    );
    expect((await sh('polaris run typed --jobs jobs --start 0 --end 1 -o csv')).stdout).toBe('name\nPolarisError\n');
  });

  test('polarisd.map continues after kill -9', async () => {
    write(
      'scores.py',
      `import model, polarisd
def score(row): return model.predict(row)
print(list(polarisd.map(score, range(${IDS.length}))))`,
    );
    expect(JSON.parse((await killAndRepeat('python scores.py')).stdout)).toEqual(IDS.map((id) => id * id));
  });

  test('functions run under the Python of the environment although it is not activated', async () => {
    write('where.py', 'import sys\ndef where(point): return sys.prefix\n');
    const { stdout } = await sh(`'${venv}/bin/polaris' run ./where.py:where --start 0 --end 1`, { PATH: cwd });
    expect(stdout).toContain(venv);
  });

  test('it carries esbuild for TypeScript, DuckDB for queries, and the drivers of the databases', async () => {
    write('twice.ts', `export ${'default'} (n: number) => ({ twice: 2 * n });`);
    const [, id] = /\(job ([\da-f-]+)/.exec((await sh('polaris run ./twice.ts --start 0 --end 100')).stderr) ?? [];
    expect((await sh(`polaris query 'SELECT sum(twice) FROM "${id}.result"' -o csv`)).stdout).toContain('9900');
    const program = `for (const name of ['pg', 'mysql2/promise', 'ioredis', 'polarisd', 'polarisd/sinks']) import(name)`;
    await sh(`cd '${venv}'/lib/*/site-packages/polarisd/_carried && ./node -e "${program}"`);
  });

  test('POLARIS_NODE names another Node.js', async () => {
    write('other', '#!/bin/sh\necho "other $2"\n');
    expect((await sh('POLARIS_NODE=./other polaris --version')).stdout).toBe('other --version\n');
    await expect(sh('POLARIS_NODE=./missing polaris --version')).rejects.toThrow('./missing is not an executable file');
  });

  test('the archive runs through a link, with neither Python nor Node.js', async () => {
    const PATH = join(cwd, 'path');
    mkdirSync(PATH);
    await run('tar', ['-xzf', archive], { cwd });
    symlinkSync(join(cwd, basename(archive, '.tar.gz'), 'bin/polaris'), join(PATH, 'polaris'));
    symlinkSync('/bin/readlink', join(PATH, 'readlink'));
    expect((await sh('echo a | polaris run -- /bin/echo got {}', { PATH })).stdout).toBe('got a\n');
    expect((await sh('POLARIS_NODE=/bin/echo polaris --version', { PATH })).stdout).toMatch(/polaris\.js --version/);
  });
});
