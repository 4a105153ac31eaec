/**
 * Tombstones: what remains of expired at-most-once calls, so that their rows are not repeated without the user's
 * consent. Each function of a command has one file, with a sample of the done rows of each expired call.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { derivedId } from '../../base/ids/derived-id.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import { trimTombstones } from '../folder/clean-up.ts';
import { type RunFolder, readVersioned, writeVersioned } from '../folder/run-folder.ts';
import type { CallRecord, CallStore } from './call-store.ts';

/** An input that has this many of an expired call's done rows very likely has them all. */
const SAMPLE_ROWS = 20;
/** Each new at-most-once call reads the file of its function, which has at most 70 kB with this many samples. */
const SAMPLES_MAX = 100;

type Sample = readonly string[];

export class Tombstones {
  readonly #folder: RunFolder;
  readonly #command: string;

  /** @param command the key of the runs */
  constructor(folder: RunFolder, command: string) {
    this.#folder = folder;
    this.#command = command;
  }

  /** Writes a durable tombstone, if the call is at-most-once and has outcomes that no script has received. */
  async add(store: CallStore, { id, title, delivery, isAside, absent }: CallRecord): Promise<void> {
    if (delivery !== 'at-most-once') return;
    const journal = await store.journalOf(id);
    const owed = (isAside && absent) || [[0, journal.slotCount] as const];
    const sample: string[] = [];
    let slot = 0;
    for (const line of journal.lines()) {
      // The user may correct an uncertain row, so such rows are sampled only if no row is done.
      const hasRun = journal.doneCount > 0 ? journal.isDone(slot) : journal.claims.has(slot);
      if (hasRun && owed.some(([start, end]) => start <= slot && slot < end)) sample.push(line);
      if (sample.length === SAMPLE_ROWS) break;
      slot++;
    }
    journal.close();
    if (sample.length > 0) this.#write(title, [...this.samplesOf(title), sample].slice(-SAMPLES_MAX));
  }

  /** Returns the samples whose rows a call has. Only the first row of a lazy call is known. */
  find(title: string, lines: Iterable<string>, isLazy: boolean): Sample[] {
    const samples = this.samplesOf(title);
    const missing = new Set(samples.flat());
    if (samples.length > 0) for (const line of lines) missing.delete(line);
    return samples.filter((sample) => sample.slice(0, isLazy ? 1 : SAMPLE_ROWS).every((line) => !missing.has(line)));
  }

  remove(title: string, samples: readonly Sample[]): void {
    const removed = new Set(samples.map(String));
    const left = this.samplesOf(title).filter((sample) => !removed.has(String(sample)));
    this.#write(title, left);
  }

  samplesOf(title: string): readonly Sample[] {
    return readVersioned<{ readonly samples: readonly Sample[] }>(this.#pathOf(title))?.samples ?? [];
  }

  #write(title: string, samples: readonly Sample[]): void {
    const { tombstonesDir, runsDir } = this.#folder;
    if (mkdirSync(tombstonesDir, { recursive: true, mode: 0o700 }) !== undefined) syncDirectory(runsDir);
    writeVersioned(this.#pathOf(title), { samples }, { flush: true });
    syncDirectory(tombstonesDir);
    trimTombstones(this.#folder);
  }

  #pathOf(title: string): string {
    return join(this.#folder.tombstonesDir, derivedId('polaris loop tombstone', `${this.#command} ${title}`));
  }
}
