/**
 * A local run with `--on`: its node, and one worker behind each prefix (machines/). Only such a run loads this file.
 *
 * Invariants: no prefix starts before the run has a job with work left · no worker outlives the run · a run whose
 * machines are all unusable fails instead of waiting.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { abridgedList } from '../../base/text/cut-text.ts';
import { withoutPasswords } from '../../base/text/passwords.ts';
import type { JobId, NodeId } from '../../base/types.ts';
import { OpenedRecord, openedDirOf, WITHOUT_ORIGINALS, watchOf } from '../../worker/jobhost/function/opened-record.ts';
import { type OpenRun, openRun, type RunOptions } from '../folder/open-run.ts';
import { RunFolder } from '../folder/run-folder.ts';
import type { Machines } from '../model/backend.ts';
import type { RunHost } from '../model/host.ts';
import { programFunctions } from '../versions/program-version.ts';
import { PICKLE } from './channel.ts';
import { FileComparison, type JobFiles } from './file-comparison.ts';
import { needsOf } from './job-needs.ts';
import { localeOf } from './locale.ts';
import { Machine, type MachineOptions } from './machine.ts';
import { digestAt, unmetNeed } from './needs.ts';
import { type Prefix, prefixesOf, SLURM } from './prefixes.ts';

/** How long the first tasks wait for all machines, since the fastest one would otherwise get all of `-j`. */
const GATHER_MS = 5_000;
const MACHINES_SHOWN = 3;

interface RemoteOptions {
  readonly on: readonly string[];
  /** The workers get the values of these variables. */
  readonly env: readonly string[];
  readonly usedEnv?: readonly string[] | undefined;
  /** Minimum slots per worker. */
  readonly slotsMin: number;
  readonly sharesFolder?: boolean;
  readonly isMap?: boolean;
}

type RunWithMachines = OpenRun & { readonly machines: Machines };

/** @throws PolarisError USAGE, and as `openRun` */
export async function openRunOn(host: RunHost, options: RunOptions, remote: RemoteOptions): Promise<RunWithMachines> {
  const prefixes = prefixesOf(remote.on, host.environment);
  const unset = remote.env.find((name) => process.env[name] === undefined);
  if (unset !== undefined) {
    const shown = unset.replace(/=.*/s, '=…');
    throw new PolarisError('USAGE', `--env takes the name of a variable that is set here, and ${shown} is none`);
  }
  // With Slurm, this process runs no tasks by default: a batch node gets its own srun, and a login node is not for
  // work.
  const worksHere = (options.settings?.slots ?? (remote.on.includes(SLURM) ? 0 : null)) !== 0;
  let machines: RunMachines | null = null;
  const own = worksHere ? {} : { slots: 1, jobType: undefined };
  const run = await openRun(host, { ...options, ...own, expectsWorkers: () => machines?.hasUsable === true });
  machines = new RunMachines(run, { ...options, ...remote, prefixes, worksHere });
  const { allowWork, stop } = machines;
  return {
    ...run,
    machines,
    startWork: allowWork,
    drain: (job) => run.drain(job, stop()),
    closeKept: async () => void (await Promise.all([stop(), run.closeKept()])),
    close: () => stop().then(run.close),
  };
}

type Options = RunOptions & RemoteOptions & { readonly prefixes: readonly Prefix[]; readonly worksHere: boolean };

class RunMachines implements Machines {
  readonly failed: Promise<never>;
  readonly #run: OpenRun;
  readonly #options: Options;
  readonly #directory: string;
  readonly #openedDir: string;
  readonly #ended = new AbortController();
  /** Warns that output files are not copied back. Null once used, and for a job that writes no files. */
  #notifyOfFiles: ((notice: string) => void) | null = null;
  #machines: readonly Machine[] = [];
  #fail: (error: PolarisError) => void = () => {};
  #worksHere = false;
  #isAllowed = false;
  #isGathered = false;
  #timer: NodeJS.Timeout | undefined;
  #workerCount = 0;
  #stopped: Promise<void> | null = null;

  constructor(run: OpenRun, options: Options) {
    this.#run = run;
    this.#options = options;
    const { id, folder = new RunFolder() } = options;
    this.#directory = resolve(folder.dirOf(id));
    this.#openedDir = openedDirOf(folder.dataDirOf(id));
    this.failed = new Promise((_, reject) => (this.#fail = reject));
    this.failed.catch(() => {});
  }

  get hasUsable(): boolean {
    return this.#machines.some(({ state }) => state !== 'unusable');
  }

  async start(job: JobId, notify: (notice: string) => void): Promise<void> {
    const [{ started }, { prefixes, worksHere }] = [this.#run, this.#options];
    const recordFile = join(this.#openedDir, job);
    const { files, ...setup } = await this.#setupOf(job, new OpenedRecord(recordFile));
    const unmet = worksHere ? unmetNeed(setup.needs) : null;
    if (unmet !== null) notify(`this machine: ${unmet}; it is not used`);
    this.#worksHere = worksHere && unmet === null;
    // Drain the local worker. It had to join anyway, since that ends the session of a killed command.
    if (!this.#worksHere) await new Promise((done) => started.node.api.drainWorker(started.node.id, true, done));
    const options: MachineOptions = {
      started,
      setup,
      notify,
      files: new FileComparison(recordFile, files, this.#ended.signal),
      pickleFile: join(this.#directory, PICKLE),
      newId: (name) => this.#newId(name),
      changed: () => this.#changed(),
    };
    if (setup.jobType !== 'http') this.#notifyOfFiles = notify;
    process.once('exit', this.#kill);
    this.#machines = prefixes.map((prefix) => new Machine(prefix, options));
    this.#timer = setTimeout(() => this.#changed(true), GATHER_MS);
  }

  readonly allowWork = (): void => {
    this.#isAllowed = true;
    if (this.#isGathered) this.#run.startWork();
  };

  readonly stop = (): Promise<void> => {
    clearTimeout(this.#timer);
    this.#stopped ??= Promise.all(this.#machines.map((machine) => machine.stop())).then(() => {
      process.off('exit', this.#kill);
      this.#ended.abort();
      this.#warnOfFiles();
    });
    return this.#stopped;
  };

  readonly #kill = (): void => {
    for (const machine of this.#machines) machine.kill();
  };

  #changed(isLate = false): void {
    if (this.#stopped !== null) return;
    this.#isGathered ||= isLate || this.#machines.every(({ state }) => state !== 'new');
    if (this.#isAllowed) this.allowWork();
    // Warn a script early, since it fetches no lines after its last answer.
    if (this.#options.isMap && this.#isGathered) this.#warnOfFiles();
    if (this.#worksHere || this.hasUsable) return;
    const causes = this.#machines.slice(0, MACHINES_SHOWN).map(({ prefix, cause }) => `${prefix.title}: ${cause}`);
    this.#fail(
      new PolarisError('NO_WORKER', withoutPasswords(`no machine can work on this run. ${causes.join('; ')}`)),
    );
  }

  #warnOfFiles(): void {
    const titles = [...new Set(this.#machines.flatMap(({ keepsFiles, prefix }) => (keepsFiles ? prefix.title : [])))];
    if (titles.length === 0) return;
    const where = abridgedList(titles, MACHINES_SHOWN);
    this.#notifyOfFiles?.(
      `output files are NOT copied back: if rows write any, fetch them from ${where}, where this folder is not shared`,
    );
    this.#notifyOfFiles = null;
  }

  /** Returns an unused worker id. A worker of an earlier command may still have its session. */
  #newId(name: string): NodeId {
    const id = `${name}-${++this.#workerCount}`;
    return this.#run.started.node.replica?.table.worker(id) === undefined ? id : this.#newId(name);
  }

  async #setupOf(id: JobId, record: OpenedRecord): Promise<MachineOptions['setup'] & { files: JobFiles }> {
    const { started } = this.#run;
    const { env, usedEnv = [], slotsMin, sharesFolder = false, isMap, jobType = '', settings } = this.#options;
    const job = must(started.node.replica?.table.job(id), 'the run has its job');
    const watch = watchOf(this.#openedDir);
    // Create the record, since a missing one would mean that the opened files are unknown.
    if (watch !== null) record.append();
    if (record.written.has(WITHOUT_ORIGINALS)) delete watch?.entryFolder;
    // Exported functions of bash are code.
    const functions = programFunctions(JSON.parse(job.spec.metadata)).map((name) => `BASH_FUNC_${name}%%`);
    const names = [...env, ...functions, ...(isMap && process.env['PYTHONPATH'] ? ['PYTHONPATH'] : [])];
    const { files, ...needs } = await needsOf(started, job, [...usedEnv, ...env]);
    const witness = join(this.#directory, 'node.json');
    return {
      job: id,
      jobType,
      slotsMin,
      watch,
      leader: started.address,
      cwd: process.cwd(),
      machineCount: this.#options.prefixes.length,
      stopGraceMs: settings?.stopGraceMs,
      variables: Object.fromEntries(names.map((name) => [name, process.env[name] ?? ''])),
      python: process.env['POLARIS_PYTHON'],
      files,
      needs: { ...needs, sharesFolder },
      locale: jobType === 'http' ? { zone: null, language: null } : localeOf(process.env, files.startsPrograms),
      witness: { path: witness, sha256: await digestAt(witness) },
      map: isMap ? { hasPickle: existsSync(join(this.#directory, PICKLE)) } : null,
    };
  }
}
