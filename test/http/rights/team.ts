/** A namespace with one object of each kind, and tokens for it. */
import { expect } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { CODE_TYPE } from '../../../src/protocol/api/code.ts';
import type { DatasetJson } from '../../../src/protocol/api/datasets.ts';
import type { Role } from '../../../src/state/access/token.ts';
import { jobId, MAIL } from '../../state/fixtures.ts';
import { bearer, putToken } from '../access/fixtures.ts';
import type { FullCluster, Place } from '../access/full-cluster.ts';
import { functionCode } from '../code/fixtures.ts';
import { KeyedJob } from '../partitions/keyed-job.ts';

/** In every text of a team: cells, titles, metadata, keys and printed lines. */
export const CONTENT = 'confidential';
export const TEAM_JOB = { name: MAIL, title: CONTENT, metadata: { note: CONTENT } };
export const NAMES = {
  dataset: 'ledger',
  stream: 'postings',
  reader: 'auditor',
  schedule: 'nightly',
  runner: 'clerk',
  limit: 'vendor',
};

/** A schedule of each team holds it. */
export const CODE = functionCode();
export const CODE_JOB = { name: './score.ts', start: 0, end: 1, code: { version: CODE.version } };
export const UPLOAD = { body: Buffer.from(CODE.bytes).toString(), type: CODE_TYPE };

export interface Question {
  readonly method: string;
  readonly path: string;
  /** An object is sent as JSON. */
  readonly body?: object | string | undefined;
  readonly type?: string | undefined;
  /** The answer has no end, and is read up to this text. */
  readonly until?: string | undefined;
}

export interface Answer {
  /** `ok`, or the code of the problem. */
  readonly outcome: string;
  readonly text: string;
}

/** @param token its name; null for none */
export async function ask(
  cluster: FullCluster,
  token: string | null,
  question: Question,
  place: Place = 'leader',
): Promise<Answer> {
  const { method, path, body, type = 'application/json', until } = question;
  const headers = { ...(token !== null && bearer(token)), ...(body !== undefined && { 'content-type': type }) };
  const sent = body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) };
  const response = await fetch(cluster.url(place) + path, { method, headers, ...sent });
  let text = '';
  for await (const bytes of response.body ?? []) {
    text += Buffer.from(bytes).toString('latin1');
    if (until !== undefined && text.includes(until)) break;
  }
  return { outcome: response.headers.get('polaris-code') ?? 'ok', text };
}

export function inNamespace(namespace: string, question: Question): Question {
  return { ...question, path: `${question.path}${question.path.includes('?') ? '&' : '?'}namespace=${namespace}` };
}

let teams = 0;

export class Team {
  readonly namespace = `team-${++teams}-x`;
  /** Over the dataset, with a result, printed lines and a live task of the runner. */
  readonly job = jobId(teams);
  keyedJob = '';
  /** Over the dataset, and done. */
  endedJob = '';
  epoch = 0;
  /** The version of the dataset. */
  version = 0;
  readonly #cluster: FullCluster;

  constructor(cluster: FullCluster) {
    this.#cluster = cluster;
  }

  /** Creates a token, and returns its name. */
  token(role: Role, jobTypes: readonly string[] = role === 'read' || role === 'admin' ? [] : ['*']): string {
    const name = `${role}-${this.#cluster.data.pen.table.appliedIndex}-`;
    putToken(this.#cluster.data.pen, name, { role, jobTypes, namespace: this.namespace });
    return name;
  }

  async fill(): Promise<this> {
    const { data, leader } = this.#cluster;
    const { pen } = data;
    const rows = { body: `n\n${`${CONTENT}\n`.repeat(4)}`, type: 'text/csv' };
    const before = pen.events.length;
    const stored = await this.#asAdmin({ method: 'PUT', path: `/v1/datasets/${NAMES.dataset}`, ...rows });
    const { handle, version } = JSON.parse(stored) as DatasetJson;
    this.version = version;
    const stream = `/v1/streams/${NAMES.stream}`;
    await this.#asAdmin({ method: 'POST', path: stream, ...rows });
    await this.#asAdmin({ method: 'PUT', path: `${stream}/readers/${NAMES.reader}`, body: { row: 0 } });
    const schedule = { cron: '0 3 * * *', job: { ...TEAM_JOB, start: 0, end: 1 } };
    await this.#asAdmin({ method: 'PUT', path: `/v1/schedules/${NAMES.schedule}`, body: schedule });
    await this.#asAdmin({ method: 'PUT', path: `/v1/limits/${NAMES.limit}`, body: { tasks: 4 } });
    const code = JSON.parse(await this.#asAdmin({ method: 'PUT', path: `/v1/code/${CODE.version}`, ...UPLOAD }));
    const withCode = { ...schedule, job: { ...CODE_JOB, code } };
    await this.#asAdmin({ method: 'PUT', path: '/v1/schedules/with-code', body: withCode });
    await this.#asAdmin({
      method: 'POST',
      path: '/v1/jobs',
      body: { ...TEAM_JOB, id: this.job, input: NAMES.dataset },
    });
    const ended = await this.#asAdmin({
      method: 'POST',
      path: '/v1/jobs',
      body: { ...TEAM_JOB, input: NAMES.dataset },
    });
    this.endedJob = JSON.parse(ended).id;
    const worker = `@${this.namespace}/${NAMES.runner}`;
    pen.join(worker);
    pen.complete(pen.grant(4, { worker, job: this.endedJob }));
    this.epoch = pen.grant(4, { worker, job: this.job });
    pen.progress(this.epoch, 1, 1, [{ start: 0, end: 1, handle, stamp: pen.table.appliedIndex }]);
    const line = { epoch: this.epoch, attempt: 1, worker, start: 0, end: 1, dropped: 0 };
    must(leader.parts.output, 'the node stores output').print(this.job, { ...line, kind: 'stdout', text: CONTENT });
    const keyed = new KeyedJob(data, { namespace: this.namespace });
    await keyed.step(100, [{ set: [[CONTENT, 1]] }, {}, {}]);
    this.keyedJob = keyed.id;
    this.#cluster.publishEvents(before);
    return this;
  }

  /** What of this team an answer has, but for what its question named. */
  tracesIn({ text }: Answer, question: Question): readonly string[] {
    const asked = JSON.stringify(question);
    const traces = [CONTENT, this.namespace, this.job, this.keyedJob, this.endedJob, ...Object.values(NAMES)];
    return traces.filter((trace) => text.includes(trace) && !asked.includes(trace));
  }

  /** All that it has, as an administrator sees it. */
  contents(): Promise<readonly string[]> {
    const lists = ['jobs', 'datasets', 'streams', 'schedules', 'limits', 'workers'];
    return Promise.all(lists.map((list) => this.#asAdmin({ method: 'GET', path: `/v1/${list}` })));
  }

  async #asAdmin(question: Question): Promise<string> {
    const answer = await ask(this.#cluster, 'admin', inNamespace(this.namespace, question));
    expect(answer).toMatchObject({ outcome: 'ok' });
    return answer.text;
  }
}
