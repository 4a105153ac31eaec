// @module-tag process
/**
 * A backup with `--no-datasets` in the middle of jobs with each kind of data. The restored cluster finishes them without repeating
 * what was done.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { INLINE_BYTES_MAX } from '../../src/base/limits.ts';
import { PolarisClient } from '../../src/index.ts';
import { decodeBackup, tableOf } from '../../src/node/core/backup.ts';
import type { JobView } from '../../src/state/model/views.ts';
import { type ClusterFixture, prepareCluster, startCluster, voters } from './harness.ts';

/** Code that waits in the middle of its job until the file `gate` exists, and notes on which side it has run. */
const PRELUDE = `import { existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
const phase = (task) => (existsSync(task.metadata.gate) ? 'after' : 'before');
const gate = async (task) => { while (phase(task) === 'before') await setTimeout(50, null, { signal: task.signal }); };
`;

function client(fields = ''): string {
  return `export class Client {
  async work(task) {
    for await (const { point, row } of task.rows()) {
      if (point >= 2) await gate(task);
      await task.emit({ line: row.line + ' ' + phase(task), ${fields} });
      await task.commit();
    }
  }
}
`;
}

const LINES = ['a before', 'b before', 'c after', 'd after'];
const isHalfDone = (job: JobView) => job.coveredPoints === 2;

interface Kind {
  readonly code: string;
  readonly flags: readonly string[];
  /** True once the state has the data of this kind. */
  readonly isReady: (job: JobView) => boolean;
  readonly lines: readonly string[];
}

const OVER_DATASET = { flags: ['--input', 'letters'], lines: LINES };

const KINDS: Readonly<Record<string, Kind>> = {
  'input, code and outputs in the log': {
    ...OVER_DATASET,
    code: client(),
    isReady: (job) => isHalfDone(job) && job.outputs.every(({ handle }) => handle.bytes <= INLINE_BYTES_MAX),
  },
  'outputs in blobs': {
    ...OVER_DATASET,
    code: client(`filler: 'x'.repeat(${2 * INLINE_BYTES_MAX})`),
    isReady: (job) => isHalfDone(job) && job.outputs.every(({ handle }) => handle.bytes > INLINE_BYTES_MAX),
  },
  'broadcast tables': {
    ...OVER_DATASET,
    code: `${client(`line: row.line + ' ' + (await task.table('words'))[0][phase(task)]`)}
export class Master { broadcastTables() { return { words: [{ before: 'before', after: 'after' }] }; } }`,
    isReady: (job) => isHalfDone(job) && job.spec.tables?.length === 1,
  },
  "a Master's state": {
    ...OVER_DATASET,
    code: `${client()}
export class Master {
  rows = [];
  collect(rows) { this.rows.push(...rows); }
  state() { return this.rows; }
  restore(rows) { this.rows = rows; }
  finish() { return this.rows.toSorted((one, other) => one.line.localeCompare(other.line)); }
}`,
    isReady: (job) => isHalfDone(job) && job.outputs.length === 0 && (job.master?.state ?? null) !== null,
  },
  checkpoints: {
    flags: OVER_DATASET.flags,
    code: `import { pipeline } from 'polarisd';
const noted = (batch, { task }) => batch.toArray().map(({ line }) => ({ line: line + ' ' + phase(task) }));
export const Staged = pipeline('staged')
  .stage('first', noted)
  .stage('second', (batch, context) => gate(context.task).then(() => noted(batch, context)));`,
    isReady: (job) => job.tasks.some(({ checkpoint }) => checkpoint !== null),
    lines: ['a', 'b', 'c', 'd'].map((letter) => `${letter} before after`),
  },
  streams: { code: client(), flags: ['--input', 'events'], isReady: isHalfDone, lines: LINES },
  'keyed state': {
    code: `${client(`key: 'all'`)}
export class Joined {
  static key = 'key';
  static partitions = 1;
  apply(rows, values) {
    const lines = [...rows].map(({ key, line }) => {
      values.set(key, (values.get(key) ?? '') + line[0]);
      return values.get(key) + line.slice(1);
    });
    return tableFromArrays({ line: lines });
  }
}
import { tableFromArrays } from 'apache-arrow';`,
    flags: ['--input', 'events'],
    isReady: (job) => job.partitions?.list[0]?.position === 2 && job.partitions.changes.chunks.length > 0,
    lines: ['a before', 'ab before', 'abc after', 'abcd after'],
  },
};

/** Enough for each point to wait in a task of its own. */
const SLOTS = LINES.length * Object.keys(KINDS).length;

async function succeed(fixture: ClusterFixture, ...args: string[]): Promise<string> {
  const { exit, stdout, stderr } = await fixture.polarisInProcess(args);
  expect(exit, `${args.join(' ')}: ${stderr}`).toBe(0);
  return stdout;
}

test('the smallest backup with data has each kind of data that an unfinished job needs', async () => {
  const old = await startCluster(voters(SLOTS, ['n1']));
  const [letters, gate, backup] = ['letters.csv', 'gate', 'backup'].map((name) => join(old.dir, name)) as [
    string,
    string,
    string,
  ];
  writeFileSync(letters, 'line\na\nb\nc\nd\n');
  await succeed(old, 'dataset', 'put', 'letters', letters);
  await succeed(old, 'stream', 'append', 'events', letters);
  await succeed(old, 'stream', 'seal', 'events');
  const ids = new Map<string, string>();
  for (const [name, { code, flags }] of Object.entries(KINDS)) {
    const folder = join(old.dir, `type-${ids.size}`);
    mkdirSync(folder);
    writeFileSync(join(folder, 'index.js'), PRELUDE + code);
    const options = ['--option', 'taskSize=4', '--option', 'maxAttempts=2', '-o', 'json'];
    ids.set(name, JSON.parse(await succeed(old, 'job', 'submit', folder, `gate=${gate}`, ...flags, ...options)).id);
  }
  // The jobs keep their rows.
  await succeed(old, 'dataset', 'rm', 'letters');
  const sdk = new PolarisClient({ urls: [old.cluster.url('n1')] });
  for (const [name, id] of ids) {
    await old.cluster.until(name, async () => {
      const job = tableOf(decodeBackup(await sdk.backup({ stateOnly: true }))).job(id);
      return job !== undefined && KINDS[name]?.isReady(job) === true ? true : null;
    });
  }
  await succeed(old, 'cluster', 'backup', backup, '--no-datasets');
  await old.cluster.signal('n1', 'SIGKILL');
  writeFileSync(gate, '');

  const fixture = await prepareCluster(voters(2, ['n1']));
  const { cluster } = fixture;
  const place = ['--id', 'n1', '--data-dir', cluster.dataDir('n1'), '--listen', cluster.address('n1')];
  const restored = await succeed(fixture, 'cluster', 'restore', backup, ...place, '-o', 'json');
  expect(JSON.parse(restored).incompleteJobs).toEqual([]);
  cluster.start('n1');
  await cluster.leader();
  for (const id of ids.values()) await succeed(fixture, 'job', 'resume', id);
  for (const [name, id] of ids) {
    expect([name, (await fixture.finished(id)).state]).toEqual([name, 'done']);
    const rows = (await succeed(fixture, 'job', 'result', id, '-o', 'jsonl')).trim().split('\n');
    expect([name, rows.map((row) => JSON.parse(row).line)]).toEqual([name, KINDS[name]?.lines]);
  }
});
