/**
 * Ids and numbers that all layers share, with a type for each kind so that they cannot be confused.
 *
 * The flavor is optional on purpose: a plain number can become a LogIndex, as in `index + 1`, but a Term cannot.
 */
type Flavor<T, F extends string> = T & { readonly __flavor?: F };

/** Name of a node, from `--id`: 1 to 64 of `A-Z a-z 0-9 . _ -`. */
export type NodeId = Flavor<string, 'NodeId'>;
/** UUIDv4, lower case. */
export type JobId = Flavor<string, 'JobId'>;
/** UUIDv4 of one Polaris cluster, made at formation. */
export type ClusterId = Flavor<string, 'ClusterId'>;
/** UUIDv4 of one data directory. After its disk is wiped, a node has a new one. */
export type InstanceId = Flavor<string, 'InstanceId'>;
/** Raft term, from 1. */
export type Term = Flavor<number, 'Term'>;
/** Index of an entry in the Raft log, from 1. */
export type LogIndex = Flavor<number, 'LogIndex'>;
/** Fencing token of a lease. It grows with the log (`src/state/model/epochs.ts`). */
export type Epoch = Flavor<number, 'Epoch'>;
/** One process of a worker: the log index of its WorkerJoin. */
export type Incarnation = Flavor<number, 'Incarnation'>;
/** One integer of a job's range: a safe integer. */
export type Point = Flavor<number, 'Point'>;

/** Half-open `[start, end)`, `start < end`. */
export interface Range {
  readonly start: Point;
  readonly end: Point;
}

/** Any JSON value. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };

/** A JSON object, such as the metadata of a job. */
export type JsonFields = Readonly<Record<string, Json>>;

/** HOST:PORT. */
export type Address = Flavor<string, 'Address'>;
