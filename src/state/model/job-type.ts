/**
 * Job types as a node knows them without running their code, and the report on a job that Masters and hooks receive.
 */

import type { JobId, Point } from '../../base/types.ts';
import type { Doubt } from './doubts.ts';
import type { EarlyEnd } from './early-end.ts';
import { EDITION, hasPlainValues, type OfEdition } from './edition.ts';
import { type Coded, type CodeTraits, isSentType } from './job-code.ts';
import { type Typed, traitsOf } from './job-traits.ts';
import type { Delivery, JobSpec, JobState } from './job-types.ts';

export interface JobTypeInfo {
  readonly name: string;
  readonly hash: string;
  readonly exposure: 'window' | 'task';
  /** True if the type has a Master that is notified about its jobs. */
  readonly overseen: boolean;
  /** True if the Master of the type reads the sinks of exactly-once jobs. */
  readonly inspectsSink?: boolean;
  /** The Master of the type plans jobs that are submitted without a range. */
  readonly plans?: boolean;
  /** True if the Master of the type checks jobs before their first effect. */
  readonly preflights?: boolean;
  /** Fields of the metadata that may change while a job is open. */
  readonly settable?: readonly string[];
  /** 'in-order' if its Master has `ordered = true`; null or absent if it does not collect. See `collectOrderOf`. */
  readonly collects?: CollectMode | null;
  /** True if its Master has `ordered = false`. */
  readonly isUnordered?: true | undefined;
  /** True if the Master collects outputs but implements neither `state` nor `restore`. */
  readonly isStateless?: true | undefined;
  /** True if the Master has `broadcastTables`. */
  readonly broadcasts?: true | undefined;
  /** True if the type's code asks for Arrow's views instead of plain values. */
  readonly arrowValues?: true | undefined;
  /** True if the type's code gets plain values even in a job without an edition (upgrade/former-values.ts). */
  readonly plainValues?: true | undefined;
  /** The calls per slot, if the type declares `static each`. */
  readonly concurrency?: number | undefined;
  /** The delivery guarantees that jobs of this type may use. */
  readonly deliveries: readonly Delivery[];
  /** These further deliveries apply to jobs whose metadata matches a schema. */
  readonly deliveriesWhen?: DeliveriesWhen;
  /** JSON Schema of the metadata; null accepts any object. */
  readonly metadataSchema: JsonSchema | null;
  /** The type's default for the option `commitEvery`. If it is null or absent, the global default applies. */
  readonly commitEvery?: number | null;
  /** True if the type ships with Polaris. */
  readonly isBundled?: boolean;
  /** True if another person must approve its jobs, where the cluster has access tokens. */
  readonly approval?: boolean;
  /** True if the type supports dry runs. */
  readonly dryRun?: boolean;
  /** Number of partitions of its keyed state; null or absent when it has none. */
  readonly partitions?: number | null;
  /** A fingerprint of the type's `partitionOf` function. It is absent without keyed state. */
  readonly routing?: string | undefined;
  /** The SHA-256 of the type's `static key`, which names the column that assigns rows to partitions. */
  readonly keyHash?: string | undefined;
  /** True if each task processes its whole range in stages, with checkpoints between them. */
  readonly isPipeline?: boolean;
  /** A probable mistake in the exports of an installed type. Each submit of the type gets it as a warning. */
  readonly warning?: string;
}

/** The properties that installed and sent job types have in common. */
export type TypeTraits = Pick<JobTypeInfo, keyof CodeTraits>;

/** Returns the type that was sent with a job, or else the installed type of that name, if there is one. */
export function typeOf({ name, code }: Coded, installed: readonly JobTypeInfo[]): TypeTraits | undefined {
  return isSentType(name) ? code?.traits : installed.find((type) => type.name === name);
}

/** Returns true if the job's Client reads its input as plain values, and so needs the type of each item in a list. */
export function readsPlainInput(type: TypeTraits | undefined, job: OfEdition): boolean {
  return type?.exposure === 'window' && hasPlainValues(type, job);
}

/** A job type that a node has and cannot load. */
export interface BrokenType {
  readonly name: string;
  readonly reason: string;
}

/** A Master collects outputs in range order, or in the order of the commits. */
export type CollectMode = 'in-order' | 'as-committed';

/** 'in-order-by-default' is like 'in-order', but `onComplete` also gets the outputs after an unfinished point. */
export type CollectOrdering = CollectMode | 'in-order-by-default';

/**
 * Returns how the Master of this job collects; null if it does not. A stream has no end, so by default a failed row must
 * not hold back the later ones.
 */
export function collectOrderOf(
  { collects = null, isUnordered }: Pick<JobTypeInfo, 'collects' | 'isUnordered'>,
  spec: Pick<JobSpec, 'edition' | 'stream'>,
): CollectOrdering | null {
  return collects === 'as-committed' && !isUnordered && isOrderedByDefault(spec) ? 'in-order-by-default' : collects;
}

/** Returns true if the Master of a new job with a fixed range collects in point order. */
export function collectsInOrder(type: Pick<JobTypeInfo, 'collects' | 'isUnordered'>): boolean {
  return (collectOrderOf(type, { edition: EDITION }) ?? 'as-committed') !== 'as-committed';
}

export function isOrderedByDefault({ edition, stream }: Pick<JobSpec, 'edition' | 'stream'>): boolean {
  return edition !== undefined && stream === undefined;
}

export type JsonSchema = Readonly<Record<string, unknown>>;

export type DeliveriesWhen = { readonly [delivery in Delivery]?: JsonSchema };

/** State and progress of a job, for its Master and for completion hooks. */
export interface JobReport {
  readonly job: JobId;
  readonly name: string;
  readonly start: Point;
  readonly end: Point;
  /** Runs count from 1; each retry of a finished job starts another run. */
  readonly run: number;
  readonly state: JobState;
  readonly progress: {
    readonly total: number;
    readonly done: number;
    readonly failed: number;
    /** The failed points that `job skip` has given up; absent if 0. If that is all of them, `finish` is called. */
    readonly skipped?: number;
    readonly uncertain: number;
    readonly reexecuted: number;
  };
  /** Present if the job is done because its Master has ended it. */
  readonly endedEarly?: EarlyEnd;
  /** The signs that a mistake in the code has changed the result. Absent without any. */
  readonly doubts?: readonly Doubt[];
  /** True if the job is done, and nothing is known to be missing, rejected or in doubt. */
  readonly succeeded: boolean;
  /** What is wrong with the result apart from the counts in `progress`, as `job wait` prints it. */
  readonly warnings?: readonly string[];
}

/**
 * Returns how many points of a lost task may have run (`JobSpec.exposure`). The job type decides, except that a job
 * with one program per point always stays within the commit window.
 */
export function exposureOf(type: TypeTraits, job: Typed): JobTypeInfo['exposure'] {
  return type.isPipeline !== true && traitsOf(job).runsPerPoint ? 'window' : type.exposure;
}
