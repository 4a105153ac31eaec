// @module-tag process
/**
 * Every way to send code, at once on three nodes that have never seen it. The leader is killed while all jobs are half
 * done, and a worker that joins later does the rest. Each piece of code writes its edition into its rows, to compare
 * with what `verify` names.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { LocalCluster, PROGRAM } from '../../chaos/cluster.ts';
import { must } from '../../src/base/assert.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { run } from '../cli/fake-io.ts';
import { needs } from '../support/needs.ts';
import { NO_CLUSTER } from '../support/no-cluster.ts';
import { nightly } from '../support/tiers.ts';
import { ClusterFixture, type CommandResult, sessionTtl, voters, worker } from './harness.ts';

const ROWS = 40;
/** Rows from here on wait for the file `gate`. */
const GATED = 10;
/** Only the third edition of `score.ts` can do the rows from here on. */
const BROKEN = 36;
const IDS = Array.from({ length: ROWS }, (_, id) => id);
/**
 * Two small tasks for each job, so that the five jobs fit into the slots and all have points left for the late worker.
 */
const SMALL = { taskSize: 5, maxConcurrency: 2 };
const SMALL_FLAGS = Object.entries(SMALL).flatMap(([name, value]) => ['--option', `${name}=${value}`]);

const top = mkdtempSync(join(tmpdir(), 'polaris-code-'));
const gate = join(top, 'gate');

const WAIT = `while (id >= ${GATED} && !existsSync('${gate}')) await setTimeout(20);`;
const IMPORTS = "import { existsSync } from 'node:fs';\nimport { setTimeout } from 'node:timers/promises';";

const scoreTs = (edition: string): string => `${IMPORTS}
export default async (row: { id: number }) => {
  const id = Number(row.id);
  ${WAIT}
  if (id >= ${BROKEN} && '${edition}' !== 'third') throw new Error('no score');
  return { edition: '${edition}' };
};
`;

const scorePy = (edition: string): string => `import os, time
def score(row):
    while int(row["id"]) >= ${GATED} and not os.path.exists("${gate}"):
        time.sleep(0.02)
    return {"edition": "${edition}"}
`;

const LOOP_PY = `${scorePy('first')}
if __name__ == "__main__":
    from polarisd import PolarisClient
    polaris = PolarisClient()
    for id, answer in enumerate(polaris.map(score, [{"id": id} for id in range(${ROWS})], options=${JSON.stringify(SMALL)})):
        print(id, answer["edition"], sep=",", flush=True)
`;

/** Its edition is in a package, and its Master notes the end. */
const RESIZE = `${IMPORTS}
import { writeFileSync } from 'node:fs';
import { edition } from 'edition';
export class Resize {
  static metadata = { type: 'object', properties: { width: { type: 'string', description: 'Of the result' } } };
  async work(task) {
    for await (const id of task.points()) {
      ${WAIT}
      await task.emit({ id, edition });
    }
  }
}
export class ResizeMaster {
  onComplete() {
    writeFileSync('${join(top, 'completed')}', edition);
  }
}
`;

const tagSh = (edition: string): string => `#!/bin/sh
while [ "$1" -ge ${GATED} ] && [ ! -e '${gate}' ]; do sleep 0.1; done
echo "$1,${edition}"
`;

function write(path: string, text: string): void {
  mkdirSync(dirname(join(top, path)), { recursive: true });
  writeFileSync(join(top, path), text, { mode: text.startsWith('#!') ? 0o755 : 0o644 });
}

interface Started {
  readonly process: ChildProcess;
  readonly ended: Promise<CommandResult>;
}

const started: ChildProcess[] = [];

/** A line of a shell, in which `polaris` is this build. */
function start(folder: string, line: string, variables: Record<string, string> = {}): Started {
  const env = { PATH: `${join(top, 'bin')}:${process.env['PATH']}`, HOME: top, ...NO_CLUSTER, ...variables };
  const child = spawn('sh', ['-c', `exec ${line}`], { cwd: join(top, folder), env, stdio: ['ignore', 'pipe', 'pipe'] });
  started.push(child);
  const printed = { stdout: '', stderr: '' };
  child.stdout.on('data', (text) => (printed.stdout += text));
  child.stderr.on('data', (text) => (printed.stderr += text));
  const ended = new Promise<CommandResult>((resolve) => {
    child.once('close', (exit) => resolve({ exit: exit ?? -1, ...printed }));
  });
  return { process: child, ended };
}

/** The edition of each version that a command has printed. */
const editions = new Map<string, string>();

function noteEdition(edition: string, { stderr }: CommandResult): string {
  const version = must(/^Code ([0-9a-f]{6}) of .+: \d+ files?, \d.*B, /m.exec(stderr)?.[1], stderr);
  editions.set(version, edition);
  return version;
}

/** The last column of each row of CSV, after a check that the first one counts the rows. */
function editionsIn(csv: string): readonly string[] {
  const rows = csv.split(/\r?\n/).filter((line) => /^\d/.test(line));
  expect(rows.map((row) => Number.parseInt(row, 10))).toEqual(IDS);
  return rows.map((row) => row.split(',').at(-1) ?? '');
}

let hasFailed = false;
afterEach(({ task }) => {
  hasFailed ||= task.result?.state === 'fail';
});

beforeAll(() => {
  write('bin/polaris', `#!/bin/sh\nexec '${process.execPath}' '${PROGRAM}' "$@"\n`);
  write('customers.csv', `id,path\n${IDS.map((id) => `${id},${id}\n`).join('')}`);
});

afterAll(() => {
  for (const child of started) child.kill('SIGKILL');
  if (!hasFailed) rmSync(top, { recursive: true, force: true });
});

describe('on a cluster', needs('python3'), () => {
  let fixture: ClusterFixture;
  let client: PolarisClient;
  let POLARIS_URL: string;
  let pythonRun: Started;
  let pythonMap: Started;

  const succeed = async (folder: string, line: string): Promise<CommandResult> => {
    const result = await start(folder, line, { POLARIS_URL }).ended;
    expect(result, line).toMatchObject({ exit: 0 });
    return result;
  };
  const printed = async (...words: readonly string[]): Promise<string> => (await run(words, { client })).stdout;
  const startMap = (): Started =>
    start('map', 'python3 loop.py', { POLARIS_URL, PYTHONPATH: join(PACKAGE_DIR, 'src/client/python') });
  const jobNamed = async (name: string): Promise<JobJson> => {
    const jobs = await client.list({ name });
    expect(jobs).toHaveLength(1);
    return must(jobs[0], name);
  };

  /** The edition of each point, according to the text of `job verify`. */
  async function verifiedEditions(id: string): Promise<readonly (string | undefined)[]> {
    const text = await printed('job', 'verify', id);
    expect(text).toMatch(/^covered +yes$/m);
    return [...text.matchAll(/(\d+):(\d+) by (?:code )?([0-9a-f]{6})(?=,|$)/gm)].flatMap(([, from, to, version = '']) =>
      IDS.slice(Number(from), Number(to)).map(() => editions.get(version)),
    );
  }

  beforeAll(async () => {
    const [dir, nodes] = [join(top, 'nodes'), [...voters(4), worker('late', 5)]];
    mkdirSync(dir);
    fixture = new ClusterFixture(await LocalCluster.create({ dir, nodes, flags: sessionTtl(60_000) }), dir);
    const urls = voters(0).map(({ id }) => {
      fixture.cluster.start(id);
      return fixture.cluster.url(id);
    });
    POLARIS_URL = urls.join(',');
    client = new PolarisClient({ urls, onWarning: () => {} });
    await fixture.cluster.leader();
  });

  afterAll(() => fixture.dispose(hasFailed));

  test('each kind of code starts on nodes that do not have it, and does not follow its source', async () => {
    write('ts/score.ts', scoreTs('first'));
    write('py/score.py', scorePy('first'));
    write('map/loop.py', LOOP_PY);
    write('jobs/resize/index.ts', RESIZE);
    write('node_modules/edition/index.js', "exports.edition = 'first';");
    write('tag/tag.sh', tagSh('first'));
    await printed('dataset', 'put', 'photos', join(top, 'customers.csv'));
    const small = SMALL_FLAGS.join(' ');
    pythonRun = start('py', `polaris run ./score.py:score --input ../customers.csv --url ${POLARIS_URL} ${small}`);
    pythonMap = startMap();
    const submits = await Promise.all([
      succeed('ts', `polaris job submit ./score.ts --input photos ${small} --option maxAttempts=1`),
      succeed('.', `polaris job submit ./jobs/resize --input photos width=100 ${small}`),
      succeed('tag', `polaris job submit exec --code . --input photos ${small} stdout=bytes -- ./tag.sh {row.path}`),
    ]);
    for (const submit of submits) noteEdition('first', submit);
    await fixture.cluster.until('five jobs at their gate', async () => {
      for (const { process, ended } of [pythonRun, pythonMap]) {
        if (process.exitCode !== null) throw new Error((await ended).stderr);
      }
      const jobs = await client.list();
      expect(jobs.filter(({ state }) => state === 'paused').map(({ reason }) => reason)).toEqual([]);
      return (jobs.length === 5 && jobs.every(({ progress }) => progress.done >= GATED)) || null;
    });
    write('py/score.py', scorePy('edited'));
    write('tag/tag.sh', tagSh('edited'));
    rmSync(join(top, 'node_modules'), { recursive: true });
  });

  test('the jobs outlive their leader, and a late worker finishes them', async () => {
    const { cluster } = fixture;
    const leader = await cluster.leader();
    await cluster.signal(leader, 'SIGKILL');
    pythonMap.process.kill('SIGKILL');
    cluster.start('late');
    pythonMap = startMap();
    const { id } = await jobNamed('./score.ts');
    await client.pause(id);
    write('ts/score.ts', scoreTs('second'));
    noteEdition('second', await succeed('ts', `polaris job resume ${id} --code ./score.ts`));
    await fixture.joined('late');
    for (const { id: node } of voters(0)) if (node !== leader) await client.drainWorker(node, true);
    writeFileSync(gate, '');
    for (const job of await client.list()) await client.wait(job.id);
  });

  test('a retry runs only what failed with the repaired code, and verify names the code of each row', async () => {
    const { id, progress } = await jobNamed('./score.ts');
    expect(progress).toMatchObject({ done: BROKEN, failed: ROWS - BROKEN });
    expect(await printed('job', 'show', id)).toContain(`polaris job retry ${id} --code ./score.ts`);
    write('ts/score.ts', scoreTs('third'));
    const third = noteEdition('third', await succeed('ts', `polaris job retry ${id} --code ./score.ts`));
    await client.wait(id);
    const rows = editionsIn(await printed('job', 'result', id, '--with-input', '-o', 'csv'));
    expect(await verifiedEditions(id)).toEqual(rows);
    expect([rows[0], rows[BROKEN - 1], rows.indexOf('third')]).toEqual(['first', 'second', BROKEN]);
    expect(await printed('job', 'show', id)).toMatch(new RegExp(`^code +${third} of score.ts$`, 'm'));
  });

  test('a Python function prints its rows beside their input, all by the code that was sent', async () => {
    const result = await pythonRun.ended;
    expect(result).toMatchObject({ exit: 0, stdout: expect.stringMatching(/^id,path,edition\r?\n0,0,first/) });
    expect(result.stderr).toContain(`by code ${noteEdition('first', result)} (job`);
    expect(await verifiedEditions((await jobNamed('./score.py:score')).id)).toEqual(editionsIn(result.stdout));
  });

  test('the same map continues its job after a crash, and yields in order', async () => {
    const result = await pythonMap.ended;
    expect(result).toMatchObject({ exit: 0 });
    const { id, code } = await jobNamed('./loop.py:score');
    editions.set(must(code, 'it has sent its file').version.slice(0, 6), 'first');
    expect(await verifiedEditions(id)).toEqual(editionsIn(result.stdout));
  });

  test('a job type has its package and its Master', async () => {
    const { id, metadata } = await jobNamed('./resize');
    expect(metadata).toEqual({ width: '100' });
    expect(await verifiedEditions(id)).toEqual(editionsIn(await printed('job', 'result', id, '-o', 'csv')));
    await fixture.cluster.until('the notice of the Master', async () => {
      return (await client.list({ notices: 'undelivered' })).length === 0 || null;
    });
    expect(readFileSync(join(top, 'completed'), 'utf8')).toBe('first');
  });

  test('a program runs in the folder that was sent', async () => {
    const { id } = await jobNamed('exec');
    expect(await verifiedEditions(id)).toEqual(editionsIn(await printed('job', 'result', id)));
  });

  test('a schedule holds code, and unchanged code sends no content', async () => {
    const put = [
      'schedule',
      'put',
      'nightly',
      join(top, 'ts/score.ts'),
      '--cron',
      '0 3 1 1 *',
      '--start',
      '0',
      '--end',
      '1',
    ];
    const result = await run(put, { client });
    expect(result).toMatchObject({ exit: 0, stderr: expect.stringContaining('nothing was sent') });
    expect(await printed('schedule', 'show', 'nightly')).toContain(`${noteEdition('third', result)} of score.ts`);
  });
});

test('a local run does not mix or repeat after an edit, and continues with --amend', nightly(), async () => {
  writeFileSync(gate, '');
  const call = (line: string): Promise<CommandResult> => start('local', line).ended;
  const line = 'polaris run ./score.ts --input ../customers.csv > scored.csv';
  const scored = (): string => readFileSync(join(top, 'local/scored.csv'), 'utf8');
  write('local/score.ts', scoreTs('first'));
  const failed = await call(line);
  expect(failed).toMatchObject({ exit: 3, stderr: expect.stringMatching(/no score.*4 × score\.ts:6/s) });

  write('local/score.ts', scoreTs('third'));
  const refused = await call(line);
  expect(refused).toMatchObject({ exit: 1, stderr: expect.stringMatching(/the code has changed.*--again/) });
  expect(await call(`${line} --amend`)).toMatchObject({ exit: 0 });
  expect(editionsIn(scored())).toEqual(IDS.map((id) => (id < BROKEN ? 'first' : 'third')));
});

test(
  'the output of a run in its folder of code is left out by --amend as well, and an edit after its end starts anew',
  nightly(),
  async () => {
    const call = (line: string): Promise<CommandResult> => start('folder', line).ended;
    const line = 'polaris run --code . --start 0 --end 2 -- ./tag.sh {point} > tags';
    const tags = (): string => readFileSync(join(top, 'folder/tags'), 'utf8');
    write('folder/tag.sh', '#!/bin/sh\ntest $1 = 0 && echo old');
    await call(line);
    write('folder/tag.sh', '#!/bin/sh\necho new');
    expect([(await call(line.replace('run', 'run --amend'))).exit, tags()]).toEqual([0, 'old\nnew\n']);
    write('folder/tag.sh', '#!/bin/sh\necho newer');
    expect([(await call(line)).exit, tags()]).toEqual([0, 'newer\nnewer\n']);
  },
);
