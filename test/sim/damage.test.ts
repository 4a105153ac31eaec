/** Damage of the simulator: the store must be able to detect all of it. */
import { expect, test } from 'vitest';
import { createPrng } from '../../src/base/prng.ts';
import type { StoreBatch } from '../../src/raft/store/types.ts';
import { entries, hardState, snapshot, write } from '../raft/store/conformance.ts';
import { MemoryDisk, openMemoryStore } from '../support/memory-store.ts';
import { damageCells } from './damage.ts';
import { FAIR_DISK, SimDisk } from './disk.ts';
import { Host, Process } from './process.ts';
import { Scheduler } from './scheduler.ts';

const LAST = 12;

test('a start detects every cut of the log, whatever the snapshot covers and however old the mark is', async () => {
  const prng = createPrng(1);
  const options = { prng, schedule: setImmediate };
  let cuts = 0;
  for (let run = 0; run < 300; run++) {
    const marked = prng.integer(1, LAST + 1);
    const covered = prng.integer(0, LAST + 1);
    const disk = new MemoryDisk();
    const first = openMemoryStore(disk, options).store;
    await write(first, { hardState: hardState(1), entries: entries(1, marked, 1) });
    // A kill keeps the mark, and a power cut restores it.
    disk.crash('lost', 'kept');
    const next = openMemoryStore(disk, options).store;
    if (marked < LAST) await write(next, { entries: entries(marked + 1, LAST, 1) });
    if (covered > 0) await write(next, { snapshot: snapshot(covered, 1), keepFrom: prng.integer(1, covered + 2) });
    disk.crash('lost', 'lost');
    if (!damageCells(disk, 'cut-tail', covered, prng)) continue;
    cuts += 1;
    expect(() => openMemoryStore(disk, options), `marked ${marked}, covered ${covered}`).toThrow('LOG_DAMAGED');
  }
  expect(cuts).toBeGreaterThan(100);
});

test('a misdirected entry is not missed once a snapshot covers it', () => {
  const { disk, process, scheduler } = newDisk(1);
  const { store } = disk.open(process);
  const put = (batch: StoreBatch): void => {
    store.write(batch, () => {});
    while (scheduler.step());
  };
  put({ hardState: hardState(1), entries: entries(1, 4, 1) });
  disk.damage('misdirected');
  put({ entries: entries(5, 5, 1) });
  put({ entries: entries(6, 9, 1) });
  put({ snapshot: snapshot(7, 1), keepFrom: 5 });
  disk.crash(() => false);
  expect(disk.open(process).contents.entries[0]?.index).toBe(6);
});

test('a log is not cut where a snapshot covers it that a crash completed unnoticed', () => {
  const cuts = new Set<boolean>();
  for (let seed = 1; seed <= 20; seed++) {
    const { disk, process, scheduler } = newDisk(seed);
    const { store } = disk.open(process);
    store.write({ hardState: hardState(1), entries: entries(1, 4, 1) }, () => {});
    while (scheduler.step());
    store.write({ snapshot: snapshot(4, 1), keepFrom: 4 }, () => {});
    disk.crash(() => false);
    const isCut = disk.damage('cut-tail');
    cuts.add(isCut);
    if (isCut) expect(() => disk.open(process), `seed ${seed}`).toThrow('LOG_DAMAGED');
    else disk.open(process);
  }
  expect(cuts.size).toBe(2);
});

function newDisk(seed: number): { disk: SimDisk; process: Process; scheduler: Scheduler } {
  const scheduler = new Scheduler();
  const bugs = { acknowledgesEarly: false, ignoresChecksums: false, ignoresMark: false };
  const disk = new SimDisk({
    ...{ scheduler, prng: createPrng(seed), speed: FAIR_DISK, ...bugs },
    ...{ failed: () => {}, durable: () => {} },
  });
  const process = new Process({
    ...{ id: 'n1', life: 1, scheduler, prng: createPrng(2) },
    host: new Host({ name: 'host1', offsetMs: 0, rate: 1, wallOffsetMs: 0 }),
    hooks: { turned: () => {}, threw: () => {} },
  });
  return { disk, process, scheduler };
}
