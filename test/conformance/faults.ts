/** What happens to a worker, or what its code does, at one point of a job. */
import { writeFileSync } from 'node:fs';
import { SESSION_TTL_MS_MIN } from '../../src/node/config.ts';
import type { ClusterFixture } from '../cluster/harness.ts';
import type { Exchange, Fate } from './lossy-proxy.ts';
import type { RunningWorker, Subject } from './subjects.ts';

export const TTL_MS = SESSION_TTL_MS_MIN;

/** A job whose code waits within the point until the gate exists, or it is told to stop. */
export interface Scene {
  readonly fixture: ClusterFixture;
  readonly subject: Subject;
  readonly worker: RunningWorker;
  readonly job: string;
  /** The epoch of the lease in which the job code waits. */
  readonly epoch: number;
  readonly gate: string;
}

export interface Fault {
  readonly name: string;
  /** What the code does at the point, in each attempt. */
  readonly metadata: {
    readonly action: 'none' | 'hold' | 'exit' | 'kill' | 'block' | 'leave';
    readonly blockMs?: number;
  };
  /** For the action 'hold'. The gate is opened afterwards. */
  readonly strike?: (scene: Scene) => Promise<void>;
  /** If the point may fail: what its error must name. */
  readonly cause?: RegExp;
  /** Two copies of the process share name and instance id. */
  readonly isForked?: true;
  /** Makes the rule of a proxy between the worker and the cluster. */
  readonly answers?: () => (exchange: Exchange) => Fate;
}

async function leaseEnded({ fixture, job, epoch }: Scene): Promise<void> {
  await fixture.cluster.until(`the end of epoch ${epoch}`, async () => {
    return (await fixture.ranges(job)).tasks.every((task) => task.epoch !== epoch) || null;
  });
}

/** Loses the first answer that starts a session, and of each job the first with a task and to each kind of report. */
function firstOfEachKind(): (exchange: Exchange) => Fate {
  const seen = new Set<string>();
  let job = '';
  return ({ path, answer }) => {
    const [task] = (JSON.parse(answer) as { tasks?: { job: string }[] }).tasks ?? [];
    job = task?.job ?? job;
    const kind = `${job} ${task === undefined ? path.split('/').at(-1) : 'task'}`;
    const isFirst = !seen.has(kind);
    seen.add(kind);
    return isFirst ? 'lost' : 'passed';
  };
}

const HOLD = { action: 'hold' } as const;
const LOST_SESSION = /lost its session/;

/** The longest first. */
export const FAULTS: readonly Fault[] = [
  {
    name: 'a point blocks beyond the session',
    metadata: { action: 'block', blockMs: 1.1 * TTL_MS },
    cause: LOST_SESSION,
  },
  {
    name: 'a point blocks beyond the deadline',
    metadata: { action: 'block', blockMs: 0.75 * TTL_MS },
    cause: LOST_SESSION,
  },
  { name: 'a point kills its process', metadata: { action: 'kill' }, cause: /SIGKILL|lost its session/ },
  { name: 'a point exits', metadata: { action: 'exit' }, cause: /exit|lost its session/i },
  { name: 'kill -9', metadata: HOLD, strike: ({ worker }) => worker.end('SIGKILL') },
  {
    name: 'SIGTERM',
    metadata: HOLD,
    strike: async ({ worker, subject, gate }) => {
      const ended = worker.end('SIGTERM');
      if (!subject.stopsOn.includes('SIGTERM')) writeFileSync(gate, '');
      await ended;
    },
  },
  {
    name: 'SIGSTOP beyond the session',
    metadata: HOLD,
    strike: async (scene) => {
      scene.worker.freeze('SIGSTOP');
      await leaseEnded(scene);
      scene.worker.freeze('SIGCONT');
    },
  },
  {
    name: 'a pause of the job',
    metadata: HOLD,
    strike: async (scene) => {
      const { fixture, subject, job, gate } = scene;
      await fixture.ask('POST', `/v1/jobs/${job}/pause`);
      if (!subject.stopsOn.includes('pause')) writeFileSync(gate, '');
      await leaseEnded(scene);
      await fixture.ask('POST', `/v1/jobs/${job}/resume`);
    },
  },
  { name: 'the code returns while its loop goes on', metadata: { action: 'leave' } },
  { name: 'a fork', metadata: { action: 'none' }, isForked: true },
  { name: 'lost answers', metadata: { action: 'none' }, answers: firstOfEachKind },
];

/**
 * A node neither forks nor uses HTTP for its tasks; the simulator loses its messages. Its code cannot block its
 * session, so the longest block is enough. In Python the loop over the points belongs to the worker.
 */
export function appliesTo({ isForked, answers, metadata }: Fault, { isNode, isPython }: Subject): boolean {
  const { action, blockMs = TTL_MS } = metadata;
  if (action === 'leave') return isPython !== true;
  return isNode !== true || (isForked === undefined && answers === undefined && blockMs >= TTL_MS);
}
