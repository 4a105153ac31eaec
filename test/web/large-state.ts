/**
 * The largest state that the web page must stay smooth with, as the answers of a node. It moves a little with each
 * answer.
 */

import { createPrng } from '../../src/base/prng.ts';
import type { ClusterStatus, WorkerJson } from '../../src/protocol/api/cluster.ts';
import { type JobMapJson, MAP_ITEMS_MAX } from '../../src/protocol/api/job-map.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import type { OverviewJson } from '../../src/protocol/api/overview.ts';
import { jobOf, workerOf } from '../cli/fake-io.ts';

export const LARGE = { points: 1e9, openRanges: 20_000, failedRanges: 1_000, jobs: 10_000, workers: 100 } as const;

/** Ids end with the place of the job in the list. */
const ID_START = '3f6c2a10-5b1e-4c7d-9a42-';
export const LARGE_JOB = `${ID_START}${'0'.repeat(12)}`;

const ERROR = 'exit code 1: psql: FATAL: sorry, too many clients already';
const STATES = ['running', 'done', 'done', 'done', 'failed', 'done', 'paused', 'done', 'cancelled', 'done'] as const;
const STARTED_MS = Date.parse('2026-01-01T08:00:00Z');

interface OpenRange {
  readonly start: number;
  readonly end: number;
  readonly worker: number;
}

const prng = createPrng(7);
const frontier = LARGE.points * 0.6;
const spacing = Math.floor(frontier / LARGE.openRanges);
const workerIds = Array.from({ length: LARGE.workers }, (_, at) => `w${at + 1}`);
const openRanges = Array.from({ length: LARGE.openRanges }, (_, at): OpenRange => {
  const start = at * spacing + prng.integer(0, spacing / 3);
  return { start, end: start + prng.integer(spacing / 10, spacing / 2), worker: prng.integer(0, LARGE.workers) };
});
const failedPoints = Array.from({ length: LARGE.failedRanges }, () => Math.floor(prng.next() ** 3 * frontier)).toSorted(
  (one, other) => one - other,
);
const jobs = Array.from({ length: LARGE.jobs }, (_, at) => jobAt(at));

function jobAt(at: number): JobJson {
  const isLarge = at === 0;
  const total = isLarge ? LARGE.points : prng.integer(1_000, 1_000_000);
  const state = STATES[at % STATES.length] ?? 'done';
  const done = state === 'done' ? total : Math.floor(total * 0.58);
  const failed = isLarge ? LARGE.failedRanges : state === 'failed' ? total - done : 0;
  return jobOf({
    id: `${ID_START}${String(at).padStart(12, '0')}`,
    name: isLarge ? 'exec' : 'mail',
    title: isLarge ? 'Lower-case all e-mail addresses' : `Newsletter ${at}`,
    labels: { team: at % 3 === 0 ? 'growth' : 'core' },
    end: total,
    state,
    progress: {
      total,
      done,
      failed,
      leased: isLarge ? 5e6 : 0,
      pending: total - done - failed,
      ratePerSecond: 125_000,
      etaSeconds: 3_360,
      etaLowSeconds: 2_900,
      etaHighSeconds: 4_100,
    },
    createdAt: new Date(STARTED_MS - at * 60_000).toISOString(),
    startedAt: new Date(STARTED_MS - at * 60_000).toISOString(),
  });
}

/** Answers of `/v1/…`, by the path after that; null if it has none. `step` counts the answers. */
export function largeAnswer(path: string, query: URLSearchParams, step: number): object | null {
  const [noun, id, part] = path.split('/');
  switch (noun) {
    case 'access':
      return { required: false, token: null };
    case 'cluster':
      return cluster(step);
    case 'overview':
      return overview();
    case 'workers':
      return { workers: workers(step), next: null };
    case 'jobs':
      if (id === undefined) return page(query);
      if (part === undefined) return jobs.find((job) => job.id === id) ?? null;
      return part === 'map' ? mapOf(query, step) : null;
    default:
      return null;
  }
}

function page(query: URLSearchParams): object {
  const limit = Number(query.get('limit') ?? 100);
  const states = (query.get('state') ?? '').split(',').filter((state) => state !== '');
  const found = states.length === 0 ? jobs : jobs.filter(({ state }) => states.includes(state));
  const from = Number(query.get('after') ?? 0);
  return { jobs: found.slice(from, from + limit), next: from + limit < found.length ? String(from + limit) : null };
}

function cluster(step: number): ClusterStatus {
  const commitIndex = 9_120_000 + step * 40;
  const member = (id: string, role: 'leader' | 'follower', lag: number) => ({
    ...{ id, role, matchIndex: commitIndex - lag },
    address: `10.0.0.${id.slice(1)}:7070`,
  });
  return {
    id: '6f0c35d1-0a4e-4c5b-8a52-1d1c1d7f2f10',
    ...{ leader: 'n2', term: 4, commitIndex, appliedIndex: commitIndex, protocol: 3 },
    members: [member('n1', 'follower', 3), member('n2', 'leader', 0), member('n3', 'follower', 620)],
    workers: [],
  };
}

function overview(): OverviewJson {
  const counts = { pending: 0, running: 0, paused: 0, done: 0, failed: 0, cancelled: 0 };
  for (const { state } of jobs) counts[state]++;
  return {
    jobs: counts,
    findings: [
      {
        ...{ code: 'job-has-failures', job: LARGE_JOB, node: null },
        problem: `Job ${LARGE_JOB} (exec) is running. ${LARGE.failedRanges} points have failed.`,
        next: `polaris job failures ${LARGE_JOB}, then: polaris job retry ${LARGE_JOB}`,
      },
    ],
  };
}

function workers(step: number): readonly WorkerJson[] {
  return workerIds.map((id, at) =>
    workerOf({
      ...{ id, address: `10.0.1.${at + 1}:7070`, slots: 8, busy: 8 - ((at + step) % 3) },
      ...{ pointsPerSecond: 900 + ((at * 37 + step * 11) % 600), failedAttempts: at % 20 },
    }),
  );
}

/** Buckets are filled in one pass over the ranges, which are sorted. */
function mapOf(query: URLSearchParams, step: number): JobMapJson {
  const start = Number(query.get('start') ?? 0);
  const end = Number(query.get('end') ?? LARGE.points);
  const buckets = Math.min(end - start, Number(query.get('buckets') ?? 1_000));
  const edges = Array.from({ length: buckets + 1 }, (_, at) => start + Math.floor((at / buckets) * (end - start)));
  const bucketOf = (point: number): number =>
    Math.min(buckets - 1, Math.floor(((point - start) / (end - start)) * buckets));
  const leased = new Array<number>(buckets).fill(0);
  const failed = new Array<number>(buckets).fill(0);
  const worker = new Array<number>(buckets).fill(-1);
  const inView = openRanges.filter((open) => open.end > start && open.start < end);
  for (const open of inView) {
    for (let at = bucketOf(Math.max(start, open.start)); at < buckets && edges[at]! < open.end; at++) {
      leased[at]! += Math.max(0, Math.min(open.end, edges[at + 1]!) - Math.max(open.start, edges[at]!));
      worker[at] = open.worker;
    }
  }
  const failures = failedPoints.filter((point) => point >= start && point < end);
  for (const point of failures) failed[bucketOf(point)]!++;
  const reached = frontier + step * 100_000;
  return {
    run: 1,
    ...{ start, end, buckets, leased, failed, worker },
    uncertain: new Array<number>(buckets).fill(0),
    done: leased.map((open, at) =>
      Math.max(0, Math.min(edges[at + 1]!, reached) - edges[at]! - open - (failed[at] ?? 0)),
    ),
    workers: workerIds,
    secondsPerPoint: edges
      .slice(1)
      .map((edge, at) => (edge > reached ? null : 0.001 * (1 + ((at * 7 + step) % 40) ** 2 / 50))),
    taskCount: inView.length,
    tasks: inView.slice(0, MAP_ITEMS_MAX).map((open, at) => ({
      ...{ start: open.start, end: open.end, cursor: open.start, epoch: 1_000 + at, attempts: 0 },
      worker: workerIds[open.worker] ?? '',
    })),
    failureCount: failures.length,
    failures: failures.slice(0, MAP_ITEMS_MAX).map((point) => ({
      ...{ start: point, end: point + 1, error: ERROR, attempts: 3, worker: 'w7' },
      at: new Date(STARTED_MS).toISOString(),
    })),
  };
}
