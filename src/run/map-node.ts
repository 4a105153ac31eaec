/**
 * MapNode: the node of a run for a script, whose `map` submits the job over HTTP. It answers the requests that HTTP
 * does not offer.
 *
 * It has one run open at a time. After `close`, the next call of the script opens another one in the same process.
 */

import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must, unreachable } from '../base/assert.ts';
import { PolarisError } from '../base/errors.ts';
import { SLOTS_MAX } from '../base/limits.ts';
import { availableCores } from '../base/system/available-cores.ts';
import type { Settings } from '../node/config.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import { plainText } from '../protocol/api/message-text.ts';
import { runNameKey } from '../protocol/api/named-run.ts';
import { hasOtherCode, newestFirst } from '../rerun/previous-job.ts';
import { isOver } from '../rerun/unread-result.ts';
import { hasSucceeded } from '../state/model/success.ts';
import type { Watch } from '../worker/jobhost/function/opened-record.ts';
import { keptHost } from '../worker/jobhost/node/kept-host.ts';
import { ANY_FUNCTION } from '../worker/jobhost/protocol/code-entries.ts';
import { preload } from './backends/folder-backend.ts';
import { lostFilesAdvice, lostFilesText } from './durability/lost-files.ts';
import type { OpenRun } from './folder/open-run.ts';
import { RunFolder } from './folder/run-folder.ts';
import { jobsOfRun } from './folder/visit-run.ts';
import type { Machines } from './model/backend.ts';
import type { RunHost } from './model/host.ts';
import type { CodePaths } from './model/submission.ts';
import { lostScratchOf, type Place, watchScratch } from './versions/job-scratch.ts';
import { changedOpenedFiles, inheritOpenedFiles, type JobOfRun, watchOpenedFiles } from './versions/opened-files.ts';

/** Maximum buffered lines about machines. Further lines are dropped until the script polls. */
const SAID_LINES_MAX = 1_000;
/** The script looks for set-aside jobs among this many, as it does on a cluster. */
const OLDER_JOBS_MAX = 20;
/** The mark of polarisd/_map/folder.py for a job whose answers were delivered. */
const DELIVERED_SUFFIX = '.delivered';
/** The script passes its function and its globals to the workers in these files, which are not kept. */
const SCRIPT_FILES = ['function.pickle', 'values.pickle'];

interface OpenRequest extends Pick<Watch, 'folders' | 'ignored'> {
  readonly id: string;
  /** This has the same meaning as in `run.json`. */
  readonly command: string;
  /** This key is equal for the calls of one function over the same rows, whatever their options are. */
  readonly work: string;
  /** The name of the run replaces `id` and `command`. */
  readonly name: string | null;
  readonly code: CodePaths;
  readonly version: string;
  readonly fingerprint: string;
  readonly formerVersion: string;
  readonly processes: number | null;
  readonly pythonPath: string;
  readonly again: boolean;
  readonly reuses: boolean;
  /** The call has `reuse`. */
  readonly keepsAnswers?: boolean;
  readonly hasEffects: boolean;
  readonly isTemporary: boolean;
  /** These have the same meaning as the flags of `polaris run`. */
  readonly on: readonly string[];
  readonly env: readonly string[];
  readonly slots: number | null;
  /** A pickled function reads these variables. */
  readonly usedEnv: readonly string[];
  /** The variables of the ids and scratch folders that the function uses. */
  readonly assigned: readonly string[];
}

type MapRequest =
  | ({ readonly type: 'open' } & OpenRequest)
  | { readonly type: 'open-earlier'; readonly runId: string }
  | { readonly type: 'newest'; readonly runId: string }
  | ({ readonly type: 'changed' } & JobOfRun)
  | { readonly type: 'inherit'; readonly from: JobOfRun; readonly to: JobOfRun; readonly accepted: readonly string[] }
  | ({ readonly type: 'scratch'; readonly reused?: JobJson['reused'] | null } & JobOfRun)
  | { readonly type: 'lost-files'; readonly jobId: string; readonly isAccepted: boolean }
  | { readonly type: 'work' }
  | { readonly type: 'close' }
  | { readonly type: 'machines'; readonly jobId: string }
  | { readonly type: 'drain'; readonly jobId: string };

interface NewestJob {
  readonly runId: string;
  readonly job: JobJson;
}

/** Reads the user's settings. The slots of the script override theirs. */
type SettingsReader = (slots: number | undefined) => Settings;

export class MapNode {
  readonly #settingsOf: SettingsReader;
  readonly #host: RunHost;
  readonly #signal: AbortSignal;
  readonly #folder = new RunFolder();
  #id = '';
  #run: (OpenRun & { readonly machines?: Machines }) | null = null;
  /** The script has not fetched these lines about its machines yet. Null until they are started. */
  #said: string[] | null = null;
  /** A script that leaves its map early does not ask for lost files, and gets a warning instead. */
  #hasAskedOfFiles = false;
  #closeEarlier = async (): Promise<void> => {};

  constructor(host: RunHost, signal: AbortSignal, settingsOf: SettingsReader) {
    this.#settingsOf = settingsOf;
    this.#host = host;
    this.#signal = signal;
    keptHost.isEnabled = true;
    void preload(() => this.#id !== '');
  }

  async answer(request: MapRequest): Promise<unknown> {
    if (request.type === 'open') return this.#open(request);
    const run = must(this.#run, 'the script opens its run first');
    switch (request.type) {
      case 'open-earlier':
        await this.#closeEarlier();
        return this.#openEarlier(run, request.runId);
      case 'newest':
        return this.#jobsOfOtherRuns((runId) => runId === request.runId);
      case 'changed':
        return changedOpenedFiles(request.runId, request.jobId);
      case 'inherit':
        return inheritOpenedFiles(request.from, request.to, request.accepted);
      case 'scratch':
        return lostScratchOf(this.#placeOf(request.runId), {
          id: request.jobId,
          ...(request.reused && { reused: request.reused }),
        });
      case 'work':
        await this.#closeEarlier();
        return run.startWork();
      case 'lost-files':
        this.#hasAskedOfFiles = true;
        return lostFilesOf(run, request.jobId, request.isAccepted);
      case 'machines':
        return this.#useMachines(must(run.machines, 'the run has prefixes'), request.jobId);
      case 'drain':
        this.#giveWay();
        return void (await run.drain(request.jobId));
      case 'close':
        return this.#closeRun();
      default:
        return unreachable(request);
    }
  }

  close(): Promise<void> {
    keptHost.disable();
    return this.#closeRun();
  }

  async #closeRun(): Promise<void> {
    const run = this.#run;
    if (run === null) return;
    this.#run = null;
    try {
      this.#giveWay();
      for (const name of SCRIPT_FILES) rmSync(join(this.#folder.dirOf(this.#id), name), { force: true });
    } finally {
      await this.#closeEarlier();
      await run.close();
    }
    const [job] = run.jobs();
    const lost = job === undefined || this.#hasAskedOfFiles ? null : await lostFilesOf(run, job.id, false);
    if (lost !== null) this.#host.warn(lost);
  }

  /** Starts the machines on the first call, and returns the new lines about them. @throws PolarisError NO_WORKER */
  async #useMachines(machines: Machines, jobId: string): Promise<string[]> {
    if (this.#said === null) {
      const said: string[] = [];
      this.#said = said;
      await machines.start(jobId, (notice) => said.length < SAID_LINES_MAX && said.push(plainText(notice)));
    }
    return Promise.race([machines.failed, this.#said.splice(0)]);
  }

  /** Marks this node as no longer working, so that a restarted script waits for it to stop instead of being refused. */
  #giveWay(): void {
    const holder = this.#folder.holderOf(this.#id);
    if (holder?.isWorking === true) this.#folder.write(this.#id, 'node.json', { ...holder, isWorking: false });
  }

  async #open(request: OpenRequest): Promise<object> {
    const { name, command, work, reuses, isTemporary, on, env, usedEnv } = request;
    const id = name === null ? request.id : runNameKey(name);
    const [host, folder] = [this.#host, this.#folder];
    this.#id = id;
    this.#hasAskedOfFiles = false;
    Object.assign(process.env, { _POLARIS_MAP: folder.dirOf(id), PYTHONPATH: request.pythonPath });
    const { openRun } = await import('./folder/open-run.ts');
    const settings = this.#settingsOf(request.slots ?? undefined);
    const slots = Math.min(SLOTS_MAX, request.processes || settings.slots || availableCores());
    keptHost.expectPython(slots, folder.runsDir);
    const mayStartOver = !request.hasEffects && !(request.keepsAnswers ?? reuses) && name === null;
    const options = {
      id,
      folder,
      settings,
      slots,
      reuses,
      isTemporary,
      note: 'map',
      signal: this.#signal,
      ...(name === null ? { command } : { name }),
      again: request.again || (mayStartOver && (await this.#isSpent(id, request))),
      jobType: ANY_FUNCTION,
      watch: (jobs: () => readonly JobJson[]) => watchScratch(this.#placeOf(id), request.assigned, jobs),
    };
    const machines = { on, env, usedEnv, slotsMin: request.processes ?? 1, isMap: true };
    this.#run =
      on.length === 0
        ? await openRun(host, options)
        : await (await import('./machines/run-machines.ts')).openRunOn(host, options, machines);
    watchOpenedFiles(id, request.code, undefined, request);
    const { isNew } = this.#run;
    const wasRemoved = folder.tombstoneOf(id) !== null;
    const isAlone = isTemporary || name !== null;
    const hasCommand = (runId: string): boolean => folder.read(runId, 'run.json')?.command === command;
    const [earlier = null, ...older] = isAlone ? [] : await this.#jobsOfOtherRuns(hasCommand);
    const similar = isAlone ? [] : await this.#similarJobs(work);
    const previous = { earlier, older: older.slice(0, OLDER_JOBS_MAX), similar, removed: folder.tombstoneOf(command) };
    const found = { runId: id, runsDir: folder.runsDir, isNew, wasRemoved, ...previous };
    // The machines of `on` take far longer to start than this process. The Python package of 0.7.0 needs
    // `watchesScratch`.
    return { ...folder.holderOf(id), ...found, isReusable: on.length === 0, watchesScratch: true };
  }

  /** Whether the call needs no job of the run, so that the run may be emptied. */
  async #isSpent(runId: string, request: OpenRequest): Promise<boolean> {
    const [last] = this.#folder.storedJobs(runId);
    if (last === undefined) return true;
    const mark = join(this.#folder.dirOf(runId), 'opened', `${last.id}${DELIVERED_SUFFIX}`);
    if (isOver(last) || (existsSync(mark) && hasSucceeded(last))) return true;
    return !request.reuses && (hasOtherCode(last, request) || (await changedOpenedFiles(runId, last.id)).length > 0);
  }

  #placeOf(runId: string): Place {
    return { folder: this.#folder, runId, environment: this.#host.environment };
  }

  /** An empty file marks the runs with this key. The labels of a killed run could only be read by starting its node. */
  #similarJobs(work: string): Promise<NewestJob[]> {
    const markerOf = (runId: string): string => join(this.#folder.dirOf(runId), `work-${work}`);
    writeFileSync(markerOf(this.#id), '', { mode: 0o600 });
    return this.#jobsOfOtherRuns((runId) => existsSync(markerOf(runId)));
  }

  /**
   * Returns the newest job of each matching run, the latest one first. A run that is in use or damaged is passed over.
   */
  async #jobsOfOtherRuns(matches: (runId: string) => boolean): Promise<NewestJob[]> {
    const folder = this.#folder;
    const found: NewestJob[] = [];
    for (const runId of folder.ids()) {
      try {
        if (runId === this.#id || !matches(runId)) continue;
        const [job] = folder.isLive(runId) ? [] : await jobsOfRun(this.#host, folder, runId);
        if (job !== undefined) found.push({ runId, job });
      } catch (thrown) {
        if (!(thrown instanceof PolarisError)) throw thrown;
      }
    }
    return found.sort((one, other) => newestFirst(one.job, other.job));
  }

  /** Resolves with the address of that run, which stays open until the work starts or another one is opened. */
  #openEarlier(run: OpenRun, runId: string): Promise<unknown> {
    return new Promise((opened, failed) => {
      const hold = (): Promise<void> =>
        new Promise((done) => {
          this.#closeEarlier = () => {
            done();
            return used;
          };
          opened(this.#folder.holderOf(runId));
        });
      const used = run.withOther(runId, hold).catch(failed);
    });
  }
}

async function lostFilesOf(run: OpenRun, job: string, isAccepted: boolean): Promise<string | null> {
  const lost = await run.lostFiles(job, isAccepted);
  return lost && lostFilesText(lost, lostFilesAdvice('again=True', 'amend=True'));
}
