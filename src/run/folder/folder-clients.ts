/**
 * FolderClients: where a command without `--url` finds its jobs, in a folder that has runs.
 *
 * A job of the folder is answered by the node of its run, and everything else by the default address, as in any other
 * folder. Lists have the jobs of both. If both are there, a notice says which one has answered.
 */

import { randomUUID } from 'node:crypto';
import { connect } from 'node:net';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { PAGE_ITEMS_DEFAULT } from '../../base/limits.ts';
import type { ListOptions } from '../../client/polaris-client.ts';
import { probedUrl, type Settings } from '../../node/config.ts';
import { jobOfResultName } from '../../protocol/api/job-tables.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { needsWork, newestFirst } from '../../rerun/previous-job.ts';
import { REASONS } from '../../state/model/reasons.ts';
import type { RunClient, RunHost } from '../model/host.ts';
import { withIdleGuard, withMethods } from './idle-guard.ts';
import { FOLDER } from './local-runs.ts';
import { RunFolder } from './run-folder.ts';
import { asStopped, isListed, type LocalJob, RunJobs, UNIQUE_ID_LENGTH } from './run-jobs.ts';
import { Visit } from './visit-run.ts';

/** Timeout of the probe for a cluster. Loopback accepts or refuses at once, unless a filter drops the packet. */
const PROBE_MS = 500;
interface FolderQuery {
  readonly sql: string;
  readonly storesResult: boolean;
  readonly isJob: boolean;
}

export class FolderClients {
  readonly #host: RunHost;
  readonly #settings: Settings;
  readonly #folder: RunFolder;
  readonly #jobs: RunJobs;
  readonly #url: string;
  readonly #clients = new Map<string, Promise<RunClient>>();
  readonly #closers: (() => Promise<void>)[] = [];
  readonly #closed = new AbortController();
  readonly #notified = new Set<string>();
  /** A waiting command needs every job that it names, so a cluster that refuses it is an error. */
  isWaiting = false;
  #isUp: Promise<boolean> | undefined;

  /** @param url the default address. @throws PolarisError FOLDER_UNUSABLE */
  constructor(host: RunHost, settings: Settings, folder = new RunFolder(), url = probedUrl()) {
    this.#host = host;
    this.#settings = settings;
    this.#folder = folder;
    this.#jobs = new RunJobs(host, folder);
    this.#url = url;
  }

  get isEmpty(): boolean {
    return this.#jobs.isEmpty;
  }

  async has(id: string): Promise<boolean> {
    return (await this.#jobs.find(id)) !== null;
  }

  /** Stops the nodes that this command has started. */
  async close(): Promise<void> {
    this.#closed.abort();
    for (const close of this.#closers.splice(0)) await close();
  }

  async forJob(given: string): Promise<RunClient> {
    const found = await this.#jobs.find(given);
    const isUp = await this.#isClusterUp();
    if (found === null) {
      this.#notifyOnce(`no run of ${FOLDER}/ has the job ${given}; asking ${this.#url}`);
      return this.#cluster();
    }
    const { run, job } = found;
    if (isUp && given.length < UNIQUE_ID_LENGTH) await this.#refuseAmbiguous(given, job);
    if (isUp) this.#notifyOnce(`job ${job.id} is a run of ${FOLDER}/; for a job of the cluster add --url ${this.#url}`);
    const client = await this.#visit(run);
    if (this.isWaiting) {
      const isWorked = () => this.#folder.isLive(run) || this.#folder.isWanted(run);
      return withIdleGuard(client, { isWorked, closed: this.#closed.signal });
    }
    // The job is described as the command has left it, which may be a retry or a cancel.
    this.#closers.push(async () => {
      const left = this.#folder.storedJobs(run).find(({ id }) => id === job.id);
      if (left !== undefined && needsWork(left)) this.#notifyOnce(`job ${job.id} is not running: ${REASONS.noRun}`);
    });
    return withMethods(client, {
      skip: async (...args) => {
        const skipped = await client.skip(...args);
        return this.#folder.isLive(run) ? skipped : asStopped(skipped);
      },
    });
  }

  /**
   * Returns a client that checks a backfill in a separate run, since starting work in the backfill's run would continue
   * the backfill too.
   */
  async forCheck(given: string): Promise<RunClient> {
    const checked = await this.forJob(given);
    if ((await this.#jobs.find(given)) === null) return checked;
    const job = await checked.show(given);
    // The node of the backfill is not held for as long as the check takes.
    for (const close of this.#closers.splice(0)) await close();
    const { openRun } = await import('./open-run.ts');
    const id = randomUUID();
    const run = await openRun(this.#host, { id, folder: this.#folder, settings: this.#settings, jobType: job.name });
    this.#closers.push(async () => {
      try {
        // Cancel an unfinished check, since no command would continue it.
        const [open] = await run.client.list({ state: ['pending', 'running', 'paused'] });
        if (open === undefined) return;
        await run.client.cancel(open.id);
        this.#notifyOnce('the check ends with this command, and is cancelled');
      } finally {
        await run.close();
      }
    });
    run.startWork();
    return withMethods(run.client, {
      show: async (wanted, ...rest) => (wanted === given ? job : run.client.show(wanted, ...rest)),
      submit: (request, ...rest) => run.client.submit({ ...request, id }, ...rest),
    });
  }

  /** @throws PolarisError AMBIGUOUS_ID */
  async #refuseAmbiguous(given: string, local: JobJson): Promise<void> {
    const other = await (await this.#cluster()).show(given).catch((thrown: unknown) => {
      if (!(thrown instanceof PolarisError) || thrown.code === 'AMBIGUOUS_ID') throw thrown;
      return null;
    });
    if (other === null || other.id === local.id) return;
    throw new PolarisError(
      'AMBIGUOUS_ID',
      `"${given}" matches ${local.id} of ${FOLDER}/ and ${other.id} of ${this.#url}`,
    );
  }

  /** Lists the jobs of all backends, and sends a call whose first argument is a job id to the backend of that job. */
  async forAllJobs({ needsNode = false } = {}): Promise<RunClient> {
    const others = await (needsNode ? this.#anyNode() : this.#cluster());
    const ofJob = (id: string) => this.forJob(id);
    const own: Partial<RunClient> = {
      list: (options) => this.#list(options),
      show: async (id) => (await ofJob(id)).show(id),
      ranges: async (id, ...rest) => (await ofJob(id)).ranges(id, ...rest),
      wait: async (id, ...rest) => (await ofJob(id)).wait(id, ...rest),
      failures: async (id, ...rest) => (await ofJob(id)).failures(id, ...rest),
      pause: async (id) => (await ofJob(id)).pause(id),
      resume: async (id) => (await ofJob(id)).resume(id),
      cancel: async (id) => (await ofJob(id)).cancel(id),
      retry: async (id, ...rest) => (await ofJob(id)).retry(id, ...rest),
      deleteJob: async (id) => {
        const found = await this.#jobs.find(id);
        if (found === null) return (await ofJob(id)).deleteJob(id);
        const advice = `remove it with: polaris runs remove ${found.run}`;
        throw new PolarisError('WRONG_STATE', `job ${found.job.id} belongs to a run of ${FOLDER}/; ${advice}`);
      },
      async *logs(id, ...rest) {
        yield* (await ofJob(id)).logs(id, ...rest);
      },
    };
    return withMethods(others, own);
  }

  async #list(options: ListOptions = {}): Promise<readonly JobJson[]> {
    const local = (await this.#jobs.all()).map(({ job }) => job).filter((job) => isListed(job, options));
    let others: readonly JobJson[] = [];
    if (await this.#isClusterUp()) {
      try {
        others = await (await this.#cluster()).list(options);
        this.#notifyOnce(
          `these are the runs of ${FOLDER}/ and the jobs of the cluster; for the latter alone add --url ${this.#url}`,
        );
      } catch (thrown) {
        // The port may belong to another user, or to another program. A wait must not miss the jobs of the cluster.
        if (!(thrown instanceof PolarisError) || this.isWaiting) throw thrown;
        this.#notifyOnce(
          `warning: these are only the runs of ${FOLDER}/, since ${this.#url} answers ${thrown.message}`,
        );
      }
    }
    return [...local, ...others].sort(newestFirst).slice(0, options.limit ?? PAGE_ITEMS_DEFAULT);
  }

  /** The cluster if it is there, or else the node of the newest run. */
  async #anyNode(): Promise<RunClient> {
    const [newest] = (await this.#isClusterUp()) ? [] : await this.#jobs.all();
    return newest === undefined ? this.#cluster() : this.#visit(newest.run);
  }

  /**
   * Returns a client for a query over local results, or null if it names none. Results of several runs are copied into
   * a temporary run, which also has workers for `--job`.
   */
  async forQuery({ sql, storesResult, isJob }: FolderQuery): Promise<RunClient | null> {
    const { Database } = await import('../../data/duckdb/database.ts');
    const parser = await Database.open({ threads: 1 });
    const { datasets } = await parser.parse(sql).finally(() => parser.close());
    const tables = new Map<string, LocalJob>();
    for (const name of datasets) {
      const found = await this.#jobs.find(jobOfResultName(name) ?? '');
      if (found !== null) tables.set(name, found);
    }
    const [first] = tables;
    if (first === undefined) return null;
    if (storesResult) {
      throw new PolarisError('USAGE', `--into needs a cluster, and ${first[0]} is in ${FOLDER}/; name a file instead`);
    }
    const isOneRun = [...tables.values()].every(({ run }) => run === first[1].run);
    if (isOneRun && !isJob) return this.forJob(must(jobOfResultName(first[0]), 'it was found by that'));
    const [{ openRun }, { withResult }] = await Promise.all([import('./open-run.ts'), import('./run-result.ts')]);
    const run = await openRun(this.#host, { id: randomUUID(), isTemporary: true, folder: this.#folder });
    this.#closers.push(run.close);
    for (const [name, job] of tables) {
      await withResult(this.#host, this.#folder, job, (body) => run.client.datasets.put(name, body));
    }
    run.startWork();
    return run.client;
  }

  #visit(run: string): Promise<RunClient> {
    const known = this.#clients.get(run);
    if (known !== undefined) return known;
    const visit = new Visit(this.#host, this.#folder, run, this.#settings);
    this.#closers.push(() => visit.close());
    const client = visit.connect();
    this.#clients.set(run, client);
    return client;
  }

  #cluster(): Promise<RunClient> {
    return this.#host.connectCluster({ ...this.#settings, url: [this.#url] });
  }

  /** Probes the port directly, since a client would retry for seconds. */
  #isClusterUp(): Promise<boolean> {
    this.#isUp ??= new Promise((resolve) => {
      const { hostname, port } = new URL(this.#url);
      const socket = connect({ host: hostname, port: Number(port), timeout: PROBE_MS });
      const end = (isUp: boolean) => () => {
        socket.destroy();
        resolve(isUp);
      };
      socket.on('connect', end(true)).on('error', end(false)).on('timeout', end(false));
    });
    return this.#isUp;
  }

  #notifyOnce(text: string): void {
    if (!this.#notified.has(text)) this.#host.notify(`polaris: ${plainText(text)}`);
    this.#notified.add(text);
  }
}
