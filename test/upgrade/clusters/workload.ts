/**
 * Workload: a cluster that runs the jobs of jobs.ts. It uses only what every release has: plain HTTP, and the
 * release's own command.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LocalCluster, PROGRAM } from '../../../chaos/cluster.ts';
import type { JobJson } from '../../../src/protocol/api/jobs.ts';
import { writeTexts } from '../fixtures.ts';
import { FIRST_STREAM_FORMAT, INSTALLED_TYPES, JOBS, LINES, POINTS, SENT_TYPES, STREAMED_LINES } from './jobs.ts';

/** With fewer slots than jobs, a node would replace its threads all the time. */
const SLOTS = 12;
/** No session ends because the machine is slow. */
const SESSION_TTL_MS = 60_000;
/** So slow that the jobs outlast a recording or a rolling upgrade. */
const POINTS_PER_SECOND = 1;

export class Workload {
  readonly cluster: LocalCluster;
  readonly dir: string;
  readonly #environment: NodeJS.ProcessEnv;

  private constructor(cluster: LocalCluster, dir: string, environment: NodeJS.ProcessEnv) {
    this.#environment = environment;
    this.cluster = cluster;
    this.dir = dir;
  }

  static async create(dir: string, voters: readonly string[], environment = process.env): Promise<Workload> {
    const nodes = voters.map((id) => ({ id, role: 'voter', slots: SLOTS }) as const);
    const flags = ['--jobs', 'installed', '--session-ttl-ms', String(SESSION_TTL_MS)];
    writeTexts(join(dir, 'installed'), INSTALLED_TYPES);
    return new Workload(await LocalCluster.create({ dir, nodes, flags, environment }), dir, environment);
  }

  /** The nodes run in the directory of the cluster, so that the jobs need no absolute path. */
  start(id: string, program = PROGRAM): void {
    const script = 'cd "$0" && program=$1 node=$2 && shift 3 && exec "$node" "$program" "$@"';
    this.cluster.start(id, ['sh', '-c', script, this.dir, program]);
  }

  /** Returns the text of the answer. Tables are CSV in both directions. */
  async send(method: string, path: string, body?: object | string): Promise<string> {
    const isTable = typeof body === 'string';
    const headers = {
      accept: 'text/csv, application/json',
      ...(body !== undefined && { 'content-type': isTable ? 'text/csv' : 'application/json' }),
    };
    const init = { method, headers, body: isTable ? body : (JSON.stringify(body) ?? null) };
    return this.cluster.until(`a leader for ${method} ${path}`, async () => {
      const response = await fetch(this.cluster.url(await this.cluster.leader()) + path, init);
      const answer = await response.text();
      // A busy machine causes elections, and this answer says that nothing was changed.
      if (response.status === 503 && answer.includes('"NO_LEADER"')) return null;
      assert.ok(response.ok, `${method} ${path}: ${answer}`);
      return answer;
    });
  }

  async ask<Answer>(method: string, path: string, body?: object): Promise<Answer> {
    return JSON.parse(await this.send(method, path, body));
  }

  async run(program: string, ...words: readonly string[]): Promise<string> {
    const env = { ...this.#environment, POLARIS_URL: this.cluster.ids.map((id) => this.cluster.url(id)).join(',') };
    return (await promisify(execFile)(process.execPath, [program, ...words], { cwd: this.dir, env })).stdout;
  }

  async untilProtocol(version: number): Promise<void> {
    await this.cluster.until(`protocol version ${version}`, async () => {
      const { protocol = 1 } = await this.ask<{ readonly protocol?: number }>('GET', '/v1/cluster');
      return protocol === version || null;
    });
  }

  /** Returns the id of each job by its name. */
  async submitJobs(program: string, format: number): Promise<Record<string, string>> {
    await this.send('PUT', '/v1/datasets/book', csvOf(LINES));
    if (format >= FIRST_STREAM_FORMAT) {
      for (const lines of [LINES.slice(0, 10), LINES.slice(10, STREAMED_LINES)]) {
        await this.send('POST', '/v1/streams/feed', csvOf(lines));
      }
    }
    writeTexts(this.dir, SENT_TYPES);
    const ids: Record<string, string> = {};
    for (const [name, { since, request, options }] of Object.entries(JOBS)) {
      if (since > format) continue;
      if (request.name.startsWith('./')) {
        const flags = ['--start', '0', '--end', String(POINTS), '--option', `pointsPerSecond=${POINTS_PER_SECOND}`];
        ids[name] = JSON.parse(await this.run(program, 'job', 'submit', request.name, ...flags, '-o', 'json')).id;
      } else {
        const body = { ...request, options: { ...options, pointsPerSecond: POINTS_PER_SECOND } };
        ids[name] = (await this.ask<JobJson>('POST', '/v1/jobs', body)).id;
      }
      // A submit of code takes seconds on a busy machine, in which the other jobs must not use up their points.
      await this.ask('POST', `/v1/jobs/${ids[name]}/pause`, {});
    }
    for (const id of Object.values(ids)) await this.ask('POST', `/v1/jobs/${id}/resume`, {});
    return ids;
  }

  /** Waits until each job has done so many further points, or all that it has. */
  async advance(ids: readonly string[], points: number): Promise<readonly JobJson[]> {
    const show = async (): Promise<JobJson[]> => {
      const { jobs } = await this.ask<{ readonly jobs: readonly JobJson[] }>('GET', '/v1/jobs');
      return jobs.filter(({ id }) => ids.includes(id));
    };
    const wanted = (await show()).map(({ progress }) => Math.min(progress.done + points, progress.total));
    return this.cluster.until('progress of all jobs', async () => {
      const jobs = await show();
      for (const { name, state, reason } of jobs) assert.doesNotMatch(state, /paused|failed/, `${name}: ${reason}`);
      return jobs.every(({ progress }, at) => progress.done >= wanted[at]!) ? jobs : null;
    });
  }
}

function csvOf(lines: readonly string[]): string {
  return `line\n${lines.join('\n')}\n`;
}
