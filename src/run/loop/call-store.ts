/**
 * CallStore: the directory `calls` of a run. Each call of `map` or `resumable` has two files. Its *record*, `ID.json`,
 * holds the metadata by which the next invocation of the script finds it. Its *journal*, `ID`, holds the digests of its
 * rows and their answers.
 *
 * Invariant: a record is durable before any row of its call begins, and before the answers that a change of it
 * concerns.
 */
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { CallIdentity, OpenCall } from '../../client/loop/protocol.ts';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import { readVersioned, writeVersioned } from '../folder/run-folder.ts';
import { upgradedRecord } from '../upgrade/loop-records.ts';
import { Journal } from './journal/journal.ts';
import type { FileRecord } from './named-files.ts';
import type { Comparable } from './normalized-call.ts';
import type { SettingDigests } from './settings.ts';

export const CALLS_DIR = 'calls';

export interface CallRecord
  extends CallIdentity,
    FileRecord,
    Pick<
      Comparable,
      'normalized' | 'usedValues' | 'hadOtherCredential' | 'scratch' | 'fields' | 'keyModes' | 'overlooked'
    >,
    Pick<OpenCall, 'delivery' | 'total'> {
  readonly id: string;
  /** The position of the call in its run. */
  readonly order: number;
  /** The job of the call's last run. */
  readonly job: string;
  /** A stored record may lack them. */
  readonly settings?: SettingDigests;
  /** The classes that a lazy call has met after it was opened. */
  readonly classes?: SettingDigests | undefined;
  /** When `amend` last accepted the changes, in epoch ms. A file that an answer names may be overwritten until then. */
  readonly amendedAt?: number | undefined;
  /** The random number generators that the function has advanced, as in `RowReport`. */
  readonly drawn?: readonly string[] | undefined;
  /** The variables that the function has changed. */
  readonly mutated: readonly string[];
  /** The number of done rows that its last input did not have. */
  readonly absentCount: number;
  /** The files that the call names were unedited up to this time, in epoch ms. */
  readonly checkedAt: number;
  /** The `root` at that time. A lazy call keeps both until it has compared the files of all its rows. */
  readonly checkedRoot?: string | undefined;
  /** When its last row ran, in epoch ms. Null while it is unfinished. */
  readonly finishedAt: number | null;
  /** The call is set aside: no later call resumes it, but one may copy its answers (adopt-records.ts). */
  readonly isAside?: boolean;
  /** When the answers were first set aside, in epoch ms. Setting them aside again keeps this time. */
  readonly asideAt?: number | undefined;
  /** The done slots that the last input did not have. Without it, any slot may be among them. */
  readonly absent?: readonly RangeJson[] | undefined;
  /** The number of journal slots that a lazy call had when it was first set aside. */
  readonly keptSlotCount?: number | undefined;
  /**
   * The first journal slot and the progress of the lazy call that was interrupted. Null once the current invocation of
   * the script has completed that call.
   */
  readonly stopped?: { readonly slot: number; readonly doneCount: number } | null | undefined;
  /** The id of an unfinished call that already had all rows of this one, which makes this call a *spot check* of it. */
  readonly trialOf?: string | undefined;
  /** The ids of the runs from which this call has copied answers. */
  readonly donors?: readonly string[] | undefined;
  /** The digests of the at-most-once rows that successful spot checks ran while this call was unfinished. */
  readonly triedRows?: readonly string[] | undefined;
  /** The ids of the calls of other command lines whose rows stopped this lazy call. `amend` copies their answers. */
  readonly conflicts?: readonly string[] | undefined;
  /** The ids of the calls of other command lines whose rows may be repeated, since the user chose `again`. */
  readonly overruled?: readonly string[] | undefined;
}

export interface Found {
  /**
   * The record with the identity of this call, and the `job` and `finishedAt` of its previous run. The caller stores
   * it.
   */
  readonly record: CallRecord;
  readonly journal: Journal;
  /** Upper bound on the rows that already ran in earlier calls whose answers this call does not use. */
  readonly ranBeforeCount?: number;
}

/** @throws errors of the disk */
export function readRecords(dir: string): CallRecord[] {
  const names = readdirSync(dir).filter((name) => name.endsWith('.json'));
  return names.flatMap((name) => readVersioned<CallRecord>(join(dir, name)) ?? []).map(upgradedRecord);
}

export class CallStore {
  readonly records = new Map<string, CallRecord>();
  readonly #dir: string;

  constructor(dir: string) {
    this.#dir = dir;
    if (mkdirSync(dir, { recursive: true, mode: 0o700 }) !== undefined) syncDirectory(dirname(dir));
    for (const record of readRecords(dir)) this.records.set(record.id, record);
  }

  journalOf(id: string): Promise<Journal> {
    return Journal.load(join(this.#dir, id));
  }

  /** @throws PolarisError FOLDER_UNUSABLE */
  put(record: CallRecord): void {
    this.records.set(record.id, record);
    writeVersioned(join(this.#dir, `${record.id}.json`), record, { flush: true });
    syncDirectory(this.#dir);
  }

  remove(id: string): void {
    this.records.delete(id);
    for (const name of [`${id}.json`, id]) rmSync(join(this.#dir, name), { force: true });
  }
}
