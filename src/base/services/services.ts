/**
 * What a task and the leader tell each other about the services that the task calls
 * (leader/dispatch/service-refusals.ts).
 *
 * The leader cannot know which service a point needs. So the task finds out: it stops at the first point whose service
 * refuses it or is held, and the leader defers that point while all others continue.
 */

/** The limit on held services in one task order, at 9 bytes each. A task learns of further holds by being refused. */
export const HELD_SERVICES_MAX = 100;
/**
 * The limit on reached services in one report. A sample is enough to tell a job with one service from a job with many.
 */
export const REACHED_SERVICES_MAX = 8;

/** A job pauses if this many first answers have none of the paths of its `result`. Fewer often lack an optional field. */
export const FIRST_ANSWERS = 10;
/** The limit on the text that names the lacking paths. It leaves room for the advice in the reason of a pause. */
export const LACKING_LENGTH_MAX = 500;

/** A hash of the service's origin, which is short whatever the data contains. */
export type ServiceId = number;

export interface ServiceOrder {
  /** Services that the task must not call. */
  readonly held: readonly ServiceId[];
  /** The points of the task were deferred before. */
  readonly isDeferred: boolean;
  /** True once any point of the job is done. */
  readonly hasSucceeded: boolean;
  /** True while the leader counts the job's first answers (leader/dispatch/first-answers.ts). */
  readonly countsAnswers?: boolean;
}

/** Why a task gives back the points that it has begun and not acknowledged. */
export interface ServiceRefusal {
  readonly service: ServiceId;
  /** All points of the job need this service. */
  readonly isOnly: boolean;
  /** How long the service asks to wait; null if it does not say. */
  readonly waitMs: number | null;
  /**
   * `held`: no request was sent. `refused`: none had an effect. `unknown`: one may have had. `failed`: none had an
   * effect, and waiting does not help; with at-most-once, the points then fail instead of becoming uncertain.
   */
  readonly outcome: 'held' | 'refused' | 'unknown' | 'failed';
  /** Points for which the task has sent requests, repeated ones included. */
  readonly sentPoints: number;
}

/** The answers of a task, up to the first that has a path of the job's `result`. */
export interface AnswerCount {
  readonly count: number;
  /** Names the paths that all these answers lack; null if the last one has a path. */
  readonly lacking: string | null;
}

export interface ServiceReport {
  /** Services that accepted a request of the task. */
  readonly reached: readonly ServiceId[];
  readonly refusal: ServiceRefusal | null;
  readonly answers?: AnswerCount;
}

/** Collects what job code learns about services during one lease. */
export class TaskServices {
  readonly order: ServiceOrder;
  /** Set just before the code throws SERVICE_UNAVAILABLE, when none of its requests is under way. */
  refusal: ServiceRefusal | null = null;
  readonly #reached: ServiceId[] = [];
  #answers: AnswerCount | undefined;

  constructor(order: ServiceOrder) {
    this.order = order;
  }

  reached(service: ServiceId): void {
    if (this.#reached.length < REACHED_SERVICES_MAX && !this.#reached.includes(service)) this.#reached.push(service);
  }

  /** @param lacking names the paths of `result` if the answer has none of them */
  answered(lacking: string | null): void {
    const before = this.#answers;
    if (this.order.countsAnswers !== true || before?.lacking === null) return;
    this.#answers = { count: (before?.count ?? 0) + 1, lacking: lacking && (before?.lacking ?? lacking) };
  }

  /** True if the task must end, because its own answers are enough for the leader to pause the job. */
  get lacksPaths(): boolean {
    const answers = this.#answers;
    return answers !== undefined && answers.lacking !== null && answers.count >= FIRST_ANSWERS;
  }

  /** Undefined if there is nothing to say, as for most job types. */
  get report(): ServiceReport | undefined {
    const { refusal } = this;
    const answers = this.#answers;
    if (refusal === null && this.#reached.length === 0 && answers === undefined) return undefined;
    return { reached: this.#reached, refusal, ...(answers && { answers }) };
  }
}
