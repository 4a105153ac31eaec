// @module-tag process
/**
 * A disk that lost or changed acknowledged data: the node refuses to start, now and later, and says what to do. LevelDB
 * itself opens most of these directories without an error, and drops the damaged records.
 *
 * Each fault is applied to a copy of the same data directory. At the end the node starts on the undamaged one.
 */
import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { logFileOf, logFileRecords } from '../../chaos/disk-faults.ts';
import { acknowledge, expectCaughtUp, expectJobCompletes, expectJobsStored, startAndFail } from './disk-checks.ts';
import { type ClusterFixture, prepareCluster, report, voters, worker } from './harness.ts';

/** Prefix of the keys of log entries. */
const ENTRY_KEY = 'log/';
/** Offset of the high byte of the length in a record's header. */
const LENGTH_HIGH_BYTE = 5;

interface Damage {
  readonly what: string;
  readonly damage: (dataDir: string) => void;
  readonly reason: RegExp;
}

function flip(path: string, pick: (bytes: Buffer) => number): void {
  const bytes = readFileSync(path);
  const at = pick(bytes);
  bytes[at] = (bytes[at] ?? 0) ^ 0xff;
  writeFileSync(path, bytes);
}

/** Returns the offset of the last record with a log entry. */
function lastEntryRecord(bytes: Buffer): number {
  const record = logFileRecords(bytes).findLast(({ begin, end }) => bytes.subarray(begin, end).includes(ENTRY_KEY));
  expect(record?.begin).toBeGreaterThan(0);
  return record!.begin;
}

/** Returns the offset of the last byte of the middle record, which its checksum covers. */
function middleData(bytes: Buffer): number {
  const records = logFileRecords(bytes);
  return records[records.length >> 1]!.end - 1;
}

function cutTail(dataDir: string): void {
  const path = logFileOf(dataDir);
  truncateSync(path, lastEntryRecord(readFileSync(path)));
}

/** The table file that LevelDB wrote from its log when it was last opened. */
function tableOf(dataDir: string): string {
  const [name] = readdirSync(join(dataDir, 'log')).filter((each) => each.endsWith('.ldb'));
  if (name === undefined) throw new Error('LevelDB has no table file');
  return join(dataDir, 'log', name);
}

const DAMAGES: readonly Damage[] = [
  {
    what: 'a flipped byte in the middle of the log',
    damage: (dataDir) => flip(logFileOf(dataDir), middleData),
    reason: /LevelDB says: .*dropping \d+ bytes/,
  },
  {
    what: 'a record whose length reaches beyond its block',
    damage: (dataDir) => flip(logFileOf(dataDir), (bytes) => lastEntryRecord(bytes) + LENGTH_HIGH_BYTE),
    // In the file's last block, LevelDB takes such a record for an interrupted write and reports nothing.
    reason: /last entry is \d+, but entry \d+ was once synced|LevelDB says: .*bad record length/,
  },
  {
    what: 'a log truncated between two records',
    damage: cutTail,
    reason: /last entry is \d+, but entry \d+ was once synced/,
  },
  {
    what: 'a deleted log',
    damage: (dataDir) => rmSync(logFileOf(dataDir)),
    reason: /last entry is \d+, but entry \d+ was once synced/,
  },
  {
    what: 'a flipped byte at the end of a table file',
    damage: (dataDir) => flip(tableOf(dataDir), (bytes) => bytes.length - 1),
    reason: /Corruption/,
  },
  { what: 'a deleted table file', damage: (dataDir) => rmSync(tableOf(dataDir)), reason: /missing files/ },
  {
    what: 'an empty damage mark, as left by a full disk',
    damage: (dataDir) => writeFileSync(join(dataDir, 'damaged'), ''),
    reason: /found at an earlier start/,
  },
];

test('a node with a damaged disk fails every start with LOG_DAMAGED, and the other nodes continue', async () => {
  const fixture = await prepareCluster([...voters(1), worker('n4', 1)]);
  const { cluster } = fixture;
  for (const id of ['n1', 'n2', 'n3']) cluster.start(id);
  await cluster.leader();
  const jobs = await acknowledge(fixture, 3);
  await expectCaughtUp(fixture, 'n3', jobs);
  // On its second start LevelDB moves its log to a table file, so that there are both.
  await cluster.signal('n3', 'SIGKILL');
  cluster.start('n3');
  await expectCaughtUp(fixture, 'n3', jobs);
  jobs.push(...(await acknowledge(fixture, 5)));
  // With running jobs the kill could come between the sync of an entry and that of its sync mark.
  for (const { id } of jobs) await fixture.finished(id);
  await expectCaughtUp(fixture, 'n3', jobs);
  await cluster.signal('n3', 'SIGKILL');

  const undamaged = join(fixture.dir, 'n3-undamaged');
  cpSync(cluster.dataDir('n3'), undamaged, { recursive: true });
  for (const [at, damage] of DAMAGES.entries()) {
    restore(fixture, undamaged);
    damage.damage(cluster.dataDir('n3'));
    await expectRefused(fixture, damage);
    // LevelDB itself repairs this one, and would open the directory.
    if (at === 0) await expectRefused(fixture, damage);
  }

  await cluster.leader();
  await expectJobsStored(fixture, jobs);
  await expectJobCompletes(fixture, 'without');
  cluster.start('n4');
  await fixture.logged('n4', 'its join', (record) => record.msg === 'joined');
  await expectJobCompletes(fixture, 'with-n4');

  restore(fixture, undamaged);
  cluster.start('n3');
  await expectCaughtUp(fixture, 'n3', jobs);
});

function restore(fixture: ClusterFixture, undamaged: string): void {
  const dataDir = fixture.cluster.dataDir('n3');
  rmSync(dataDir, { recursive: true });
  cpSync(undamaged, dataDir, { recursive: true });
}

async function expectRefused(fixture: ClusterFixture, { what, reason }: Damage): Promise<void> {
  const end = await startAndFail(fixture, 'n3');
  expect(end, what).toMatchObject({ code: 1, signal: null });
  expect(end.errorLine).toMatch(
    /^polaris: LOG_DAMAGED: .*: remove this member, move the data directory away, and start the node again$/,
  );
  expect(end.errorLine, what).toMatch(reason);
  expect(end.lines.filter((line) => line.includes('"listening"'))).toEqual([]);
  report(`${what}: ${end.errorLine}`);
}
