/**
 * CallStore: the directory `calls` of a run. Each call has a record `ID.json`, by which the next run finds it, and a
 * journal `ID`.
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
import { Journal } from './journal/journal.ts';
import type { FileRecord } from './named-files.ts';
import type { Comparable } from './normalized-call.ts';
import type { SettingDigests } from './settings.ts';

export const CALLS_DIR = 'calls';

export interface CallRecord
  extends CallIdentity,
    FileRecord,
    Pick<Comparable, 'normalized' | 'usedValues' | 'hadOtherCredential'>,
    Pick<OpenCall, 'delivery' | 'total'> {
  readonly id: string;
  /** The position of the call in its run. */
  readonly order: number;
  /** The job of the call's last run. */
  readonly job: string;
  /** Absent in the records of version 9. */
  readonly settings?: SettingDigests;
  /** The classes that a lazy call has met after it was opened. */
  readonly classes?: SettingDigests | undefined;
  /** The answers of the call were made with different values of these settings. */
  readonly mixed: readonly string[];
  /** This has the same meaning as in `RowReport`. */
  readonly drawn?: readonly string[] | undefined;
  /** The variables that the function has changed. */
  readonly mutated: readonly string[];
  /** The number of done rows that its last input did not have. */
  readonly absentCount: number;
  /** The files that the call names were unedited up to this time, in epoch ms. */
  readonly checkedAt: number;
  /** When its last row ran, in epoch ms. Null while it is unfinished. */
  readonly finishedAt: number | null;
  /** The folder that contained `.polaris/` at the last run. Absent in the records of releases. */
  readonly root?: string;
  /** No call continues the record, but one may adopt it. */
  readonly isAside?: boolean;
  /** When its answers were first set aside, in epoch ms. A further trial does not renew this. */
  readonly asideAt?: number | undefined;
  /** The done slots that the last input did not have. Without it, any slot may be among them. */
  readonly absent?: readonly RangeJson[] | undefined;
  /** The number of slots that a lazy record had when it was first set aside. */
  readonly keptSlotCount?: number | undefined;
  /**
   * The first slot and the progress of the lazy call that has stopped. Null once this start has completed that call.
   */
  readonly stopped?: { readonly slot: number; readonly doneCount: number } | null | undefined;
  /** The unfinished record that had all rows of this one when it was created. */
  readonly trialOf?: string | undefined;
  /** The runs from which this call has adopted a record. */
  readonly donors?: readonly string[] | undefined;
  /** The digests of the at-most-once rows that successful trials have run while this record was unfinished. */
  readonly triedRows?: readonly string[] | undefined;
  /** The records of other command lines at whose rows a lazy call was refused. `amend` adopts them. */
  readonly conflicts?: readonly string[] | undefined;
  /** The records of other command lines whose rows may run again, since the call began with `again`. */
  readonly overruled?: readonly string[] | undefined;
}

export interface Found {
  /**
   * The record with the identity of this call, and the `job` and `finishedAt` of its previous run. The caller stores
   * it.
   */
  readonly record: CallRecord;
  readonly journal: Journal;
  /** Up to this many rows have run for records that the call has passed over. */
  readonly ranBeforeCount?: number;
}

/** @throws errors of the disk */
export function readRecords(dir: string): CallRecord[] {
  const names = readdirSync(dir).filter((name) => name.endsWith('.json'));
  return names.flatMap((name) => readVersioned<CallRecord>(join(dir, name)) ?? []);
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
