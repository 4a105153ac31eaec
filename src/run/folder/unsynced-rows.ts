/**
 * UnsyncedRows: the mark of a CommitBarrier, and what it means after a reboot.
 *
 * `unsynced.json` has the boot id, and for each job the points that were not done when the last complete sync began. If
 * a node finds the mark of another boot, the done points among these may have lost their files. They move to
 * `lost-files.json`, and the run does not succeed until the user repeats or accepts them. After a failed sync, the same
 * happens at once, also to the points in progress.
 */
import type { Range } from '../../base/types.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import { exposedEnd } from '../../state/job/lease.ts';
import { complementOf, IntervalSet } from '../../state/model/interval-set.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { JobView } from '../../state/model/views.ts';
import type { SyncMark } from '../durability/commit-barrier.ts';
import { coarsened, type LostFiles, rowsAtText } from '../durability/lost-files.ts';
import { bootId, type LostPoints, type RunFolder } from './run-folder.ts';

/** This bounds the size of the files. It exceeds the number of tasks on most machines, which each leave one range. */
const RANGES_MAX = 1_000;

export interface UnsyncedRowsOptions {
  readonly folder: RunFolder;
  readonly id: string;
  readonly jobs: () => readonly JobView[];
  /** The mark could not be changed, as on a full disk. That must not stop the run. */
  readonly failed: (thrown: unknown) => void;
}

type RangesByJob = Readonly<Record<string, readonly Range[]>>;

export class UnsyncedRows implements SyncMark {
  exists: boolean;
  readonly #options: UnsyncedRowsOptions;
  /** The content of the mark, even if it could not be written. Null while all committed rows are synced. */
  #open: RangesByJob | null;
  /** The entries of `lost-files.json` that this process has changed. */
  readonly #lost: Record<string, LostPoints> = {};
  /** The disk that has failed a sync may also refuse the record of that. Each later change tries again. */
  #isLossStored = true;

  /** The node must have applied its log, and granted no task. @throws PolarisError FOLDER_UNUSABLE */
  constructor(options: UnsyncedRowsOptions) {
    const { folder, id } = options;
    this.#options = options;
    const mark = folder.read(id, 'unsynced.json');
    this.exists = mark !== null;
    this.#open = mark?.jobs ?? null;
    if (mark === null || mark.boot === bootId()) return;
    for (const job of this.#jobs) this.#addLost(job, this.#unsyncedIn(job));
    this.#storeLost();
    this.remove();
  }

  get #jobs(): readonly JobView[] {
    return this.#options.jobs().filter(mayWriteFiles);
  }

  prepare(): () => void {
    const { folder, id } = this.#options;
    const open = Object.fromEntries(
      this.#jobs.map((job) => [
        job.spec.id,
        coarsened(complementOf(doneIn(job, rangeOf(job)), rangeOf(job)), RANGES_MAX),
      ]),
    );
    return () => {
      this.#open = open;
      this.#change(true, () => {
        folder.write(id, 'unsynced.json', { boot: bootId(), jobs: open });
        // An older mark only names more rows, so a replacement may be lost.
        if (!this.exists) syncDirectory(folder.dirOf(id));
      });
    };
  }

  remove(): void {
    const { folder, id } = this.#options;
    this.#open = null;
    if (this.exists || !this.#isLossStored) this.#change(false, () => folder.remove(id, 'unsynced.json'));
  }

  recordLoss(): void {
    for (const job of this.#jobs) this.#addLost(job, [...this.#unsyncedIn(job), ...pointsInProgress(job)], true);
    this.#isLossStored = false;
    this.#change(this.exists, () => {});
  }

  /** Returns the points of a job whose files may be lost, if the disk has refused their record. */
  unstoredPointsOf(job: string): LostPoints | undefined {
    return this.#isLossStored ? undefined : this.#lost[job];
  }

  #unsyncedIn(job: JobView): Range[] {
    if (this.#open === null) return [];
    return (this.#open[job.spec.id] ?? [rangeOf(job)]).flatMap((range) => doneIn(job, range));
  }

  #addLost({ spec: { id } }: JobView, points: readonly Range[], hasFailedSync = false): void {
    if (points.length === 0) return;
    const known = this.#lost[id] ?? storedLostPoints(this.#options.folder, this.#options.id, id);
    const { ranges } = IntervalSet.from([...(known?.ranges ?? []), ...points]);
    this.#lost[id] = { ...known, ranges: coarsened(ranges, RANGES_MAX), ...(hasFailedSync && { hasFailedSync }) };
  }

  #storeLost(): void {
    const { folder, id } = this.#options;
    // A job that reuses rows may have added its entry meanwhile.
    folder.write(id, 'lost-files.json', { jobs: { ...folder.read(id, 'lost-files.json')?.jobs, ...this.#lost } });
    syncDirectory(folder.dirOf(id));
    this.#isLossStored = true;
  }

  #change(exists: boolean, write: () => void): void {
    try {
      if (!this.#isLossStored) this.#storeLost();
      write();
      this.exists = exists;
    } catch (thrown) {
      this.#options.failed(thrown);
    }
  }
}

/** Returns the points that tasks may have begun, and whose end is not committed. */
function pointsInProgress({ spec, tasks }: JobView): Range[] {
  const ranges = tasks.flatMap((task) => [
    ...(task.overtaken ?? []),
    { start: task.cursor, end: exposedEnd(task, spec) },
  ]);
  return ranges.filter(({ start, end }) => start < end).map(({ start, end }) => ({ start, end }));
}

/** Requests and statements run no code of the user on this machine. */
export function mayWriteFiles({ spec }: JobView): boolean {
  const { metersRequests, isBackfill, hasStep } = traitsOf(spec);
  return !metersRequests && (!isBackfill || hasStep);
}

export function storedLostPoints(folder: RunFolder, id: string, job: string): LostPoints | undefined {
  return folder.read(id, 'lost-files.json')?.jobs[job];
}

/** Returns null if there are no such points. */
export function lostFilesOf({ ranges, reused, hasFailedSync }: LostPoints = { ranges: [] }): LostFiles | null {
  const rows = [...(ranges.length > 0 ? [rowsAtText(ranges)] : []), ...(reused ? [reused] : [])].join(' and ');
  return rows === '' ? null : { rows, hasFailedSync: hasFailedSync === true };
}

/** Leaves an empty entry, since a job without one would inherit the loss again. */
export function acceptLostFiles(folder: RunFolder, id: string, job: string): void {
  const jobs = folder.read(id, 'lost-files.json')?.jobs ?? {};
  if (job in jobs) folder.write(id, 'lost-files.json', { jobs: { ...jobs, [job]: { ranges: [] } } });
}

interface JobInRun {
  readonly run: string;
  readonly job: string;
}

/** A job that reuses rows inherits the doubt. Its rows have other numbers, so it names those of the previous job. */
export function inheritLostFiles(folder: RunFolder, from: JobInRun, to: JobInRun): void {
  const previous = folder.read(from.run, 'lost-files.json')?.jobs[from.job];
  if (previous === undefined) return;
  const lost = folder.read(to.run, 'lost-files.json')?.jobs ?? {};
  if (lost[to.job] !== undefined) return;
  const own = previous.ranges.length > 0 ? `${rowsAtText(previous.ranges)} of job ${from.job}` : '';
  const reused = [own, previous.reused].filter(Boolean).join(' and ');
  folder.write(to.run, 'lost-files.json', { jobs: { ...lost, [to.job]: { ...previous, ranges: [], reused } } });
}

function rangeOf({ spec, end }: JobView): Range {
  return { start: spec.start, end };
}

/** Uncertain points count as covered, but a retry may still run them. */
function doneIn({ coverage, uncertain }: JobView, range: Range): Range[] {
  const open = IntervalSet.from(uncertain);
  return [...coverage.spans(range)].flatMap(({ start, end }) => [...open.gaps(start, end)]);
}
