/** What a backup has for the jobs of a cluster, and backups from the data directory of a stopped node. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeEach, describe, expect, test } from 'vitest';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { BackupFile } from '../../src/client/backup/blob-archive.ts';
import { encodeBackup } from '../../src/node/core/backup.ts';
import { encodeImage, foundingRoster } from '../../src/node/core/membership/roster.ts';
import { content, hashOf } from '../data/blobs/store/content.ts';
import { openGolden } from '../golden/open.ts';
import { jobId, Pen, specOf } from '../state/fixtures.ts';
import { FakeClient, run } from './fake-io.ts';

const ROOT = mkdtempSync(join(tmpdir(), 'polaris-backup-jobs-'));
afterAll(() => rmSync(ROOT, { recursive: true, force: true }));
const GOLDEN = join(import.meta.dirname, '../golden');

let dir: string;
let file: string;
beforeEach(() => {
  dir = mkdtempSync(join(ROOT, 'test-'));
  file = join(dir, 'file');
});

async function restore() {
  const ran = await run(['cluster', 'restore', file, '--data-dir', join(dir, 'data'), '-o', 'json']);
  const made = JSON.parse(ran.stdout);
  expect(ran.exit, ran.stderr).toBe(made.data.missing > 0 ? 3 : 0);
  return { stderr: ran.stderr, ...made };
}

describe('a backup of a running cluster', () => {
  const [INPUT, OPEN_OUTPUT, DONE_OUTPUT, NAMED, OTHER] = [1, 2, 3, 4, 5].map((seed) => content(seed, 100)) as [
    Buffer,
    Buffer,
    Buffer,
    Buffer,
    Buffer,
  ];

  /** Job 1 is unfinished, and job 2 is done. */
  function cluster(addMore = (_pen: Pen): unknown => null): FakeClient {
    const [pen, client] = [new Pen(), new FakeClient()];
    const stored = (bytes: Buffer) => {
      client.blobs.set(hashOf(bytes), bytes);
      return { hash: hashOf(bytes), bytes: bytes.length, rows: 100, schema: '0123456789abcdef' };
    };
    const dataset = { kind: 'put-dataset', stamp: 0, expected: null, ttlMs: null, pinned: false } as const;
    pen.apply({ ...dataset, name: 'named', handle: stored(NAMED) });
    pen.apply({ ...dataset, name: 'other', handle: stored(OTHER) });
    const spec = specOf({ end: 100, input: stored(INPUT), metadata: '{"dataset":"named"}' });
    pen.apply({ kind: 'submit-job', stamp: 0, spec });
    pen.submit({ id: jobId(2), end: 10 });
    pen.join();
    pen.progress(pen.grant(100), 10, 10, [{ start: 0, end: 10, handle: stored(OPEN_OUTPUT), stamp: 0 }]);
    const epoch = pen.grant(10, { job: jobId(2) });
    pen.progress(epoch, 10, 10, [{ start: 0, end: 10, handle: stored(DONE_OUTPUT), stamp: 0 }]);
    pen.complete(epoch);
    addMore(pen);
    const image = encodeImage(foundingRoster([]), pen.table.snapshot());
    client.file = encodeBackup({ clusterId: 'old', index: pen.table.appliedIndex, term: 4, at: 2_000, image });
    return client;
  }

  test('has the data of all jobs and datasets', async () => {
    expect((await run(['cluster', 'backup', file], { client: cluster() })).exit).toBe(0);
    expect(await restore()).toMatchObject({ data: { restored: 5, missing: 0 }, incompleteJobs: [] });
  });

  test('with --no-datasets has the inputs and outputs of unfinished jobs, and no other blobs', async () => {
    const ran = await run(['cluster', 'backup', file, '--no-datasets'], { client: cluster() });
    expect([ran.exit, ran.stderr]).toEqual([0, '']);
    expect(ran.stdout).toContain('the backup has the 300 B of unfinished jobs');
    const written = await BackupFile.open(file);
    await written.close();
    expect([...written.blobs.keys()].sort()).toEqual([INPUT, OPEN_OUTPUT, NAMED].map(hashOf).sort());
    expect((await restore()).incompleteJobs).toMatchObject([{ id: jobId(2), lacks: ['outputs'], effect: null }]);
  });

  test('has the result that a job without a plan waits for, or names', async () => {
    for (const changes of [{ options: { after: jobId(2) } }, { metadata: `{"previous":"${jobId(2)}.result"}` }]) {
      const client = cluster((pen) => {
        pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
        pen.submit({ id: jobId(3), overseen: true, awaits: 'plan', start: 0, end: 0, ...changes });
      });
      await run(['cluster', 'backup', file, '--no-datasets'], { client });
      const written = await BackupFile.open(file);
      await written.close();
      expect([...written.blobs.keys()]).toContain(hashOf(DONE_OUTPUT));
    }
  });

  test('with --state-only has only the state', async () => {
    const client = cluster();
    await run(['cluster', 'backup', file, '--state-only'], { client });
    expect(readFileSync(file).equals(client.file)).toBe(true);
    expect((await restore()).stderr).toContain(`Job ${jobId(1)} (mail, running) lacks blobs of its input and outputs.`);
  });

  test('names the jobs whose outputs are gone, and the restore fails their points', async () => {
    const client = cluster();
    for (const bytes of [OPEN_OUTPUT, DONE_OUTPUT]) client.blobs.delete(hashOf(bytes));
    const ran = await run(['cluster', 'backup', file], { client });
    expect(ran.exit).toBe(3);
    const { stderr } = await restore();
    for (const id of [jobId(1), jobId(2)]) {
      expect(ran.stderr).toMatch(new RegExp(`^Job ${id} .* lacks blobs of its outputs\\.$`, 'm'));
      expect(stderr).toContain(`are now failed. To run them again: polaris job retry ${id}\n`);
    }
  });
});

describe('a backup from a data directory', () => {
  function unpack(files: { readonly [path: string]: string }): string {
    for (const [path, base64] of Object.entries(files)) {
      mkdirSync(dirname(join(dir, 'old', path)), { recursive: true });
      writeFileSync(join(dir, 'old', path), Buffer.from(base64, 'base64'));
    }
    return join(dir, 'old');
  }
  const backup = (from: string, ...flags: readonly string[]) =>
    run(['cluster', 'backup', file, '--from', from, '-o', 'json', ...flags]);
  const versions = Array.from({ length: PROTOCOL }, (_, at) => `v${at + 1}`);

  test.each(versions)('has the whole log, also beyond its commit index: %s', async (version) => {
    const { entries, hardState } = await openGolden(join(GOLDEN, version));
    const ran = await backup(
      unpack(JSON.parse(readFileSync(join(GOLDEN, version, 'data.json'), 'utf8'))),
      '--state-only',
    );
    expect(ran.exit, ran.stderr).toBe(0);
    const { index, jobs } = JSON.parse(ran.stdout);
    expect([index, index > (hardState?.commit ?? 0)]).toEqual([entries.at(-1)?.index, true]);
    expect(ran.stderr).toContain('Entries that it did not know to be committed: 1.');
    expect((await restore()).jobs).toBe(jobs);
  });

  test.each(versions)('a backup of %s is restored without its blobs', async (version) => {
    const { base64 } = JSON.parse(readFileSync(join(GOLDEN, version, 'backup.json'), 'utf8'));
    writeFileSync(file, Buffer.from(base64, 'base64'));
    expect((await restore()).jobs).toBeGreaterThan(0);
  });

  test('has the blobs of a voter of version 1 that was killed during a job', async () => {
    const { files, then } = JSON.parse(gunzipSync(readFileSync(join(GOLDEN, 'v1/cluster.json.gz'))).toString());
    const ran = await backup(join(unpack(files), 'n1'));
    expect(JSON.parse(ran.stdout)).toMatchObject({ jobs: then.jobs.length, takenAt: expect.stringMatching(/^20/) });
    const { data, incompleteJobs } = await restore();
    expect([data.restored > 0, data.missing, incompleteJobs]).toEqual([true, 0, []]);
  });

  test('exits with 3 if the blobs are elsewhere, unless only the state was asked for', async () => {
    const { files } = JSON.parse(gunzipSync(readFileSync(join(GOLDEN, 'v1/cluster.json.gz'))).toString());
    const node = join(unpack(files), 'n1');
    expect((await backup(node)).exit).toBe(0);
    rmSync(join(node, 'blobs'), { recursive: true });
    expect(await backup(node)).toMatchObject({ exit: 3, stderr: expect.stringContaining('the backup has no data') });
    expect((await backup(node, '--state-only')).exit).toBe(0);
  });

  test('is refused if the directory has no log', async () => {
    expect(await backup(dir)).toMatchObject({ exit: 2, stderr: expect.stringContaining('it has no log') });
  });
});
