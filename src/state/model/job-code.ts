/**
 * Sent code: the code that a job holds as a blob, as it holds its input.
 *
 * The state never reads the blob. What the leader must know of the code is beside the handle.
 */
import type { Handle } from '../../base/handle.ts';
import type { LogIndex } from '../../base/types.ts';

/** The order is that of their numbers in the log. `files` are the working directory of an installed type; the others are job types. */
export const CODE_KINDS = ['function', 'python', 'type', 'files'] as const;
export type CodeKind = (typeof CODE_KINDS)[number];

/** What nodes need of a job type to schedule its tasks and call its Master, as in `JobTypeInfo`. */
export interface CodeTraits {
  readonly exposure: 'window' | 'task';
  readonly overseen: boolean;
  readonly inspectsSink: boolean;
  readonly plans: boolean;
  readonly collects: 'in-order' | 'as-committed' | null;
  readonly approval: boolean;
  readonly dryRun: boolean;
  readonly isPipeline: boolean;
  readonly partitions: number | null;
  readonly routing?: string | undefined;
  /** SHA-256 of the name of the column by which rows go to partitions. */
  readonly keyHash?: string | undefined;
  readonly isStateless?: true | undefined;
}

export interface JobCode {
  readonly handle: Handle;
  /** SHA-256 of the source in hexadecimal. Equal versions are the same code, whatever their handles. */
  readonly version: string;
  readonly kind: CodeKind;
  /** The label is for display, as in `score.py:score`. */
  readonly label: string;
  /** A folder was sent beside the entry. */
  readonly hasFolder?: true | undefined;
  /** With `files`, the traits are those of the installed type, which each node takes from its own copy. */
  readonly traits: CodeTraits;
}

export interface StampedCode extends JobCode {
  /** Lowest stamp of the copies of its blob (blob-references.ts); null if something refers to the blob already. */
  readonly stamp: LogIndex | null;
}

/** No installed type and no runner can have a name with this prefix. */
const SENT = './';

/** A node that runs sent code makes this offer, which is not a job type. Without it, a leader calls no sent Master, and the job waits. */
export const CODE_OFFER = { name: SENT, hash: 'code' } as const;

/** Whether jobs of this name bring their job type with them. Also true for the name of CODE_OFFER. */
export function isSentType(name: string): boolean {
  return name.startsWith(SENT);
}

/** The job type of a job with a function or a sent type. */
export function sentTypeName(label: string): string {
  return `${SENT}${label}`;
}

export function isFunction(code: Pick<JobCode, 'kind'> | undefined): boolean {
  return code?.kind === 'function' || code?.kind === 'python';
}

/** @param type a `JobTypeInfo` or a description with its exposure. */
export function codeTraitsOf(type: Pick<CodeTraits, 'exposure' | 'overseen'> & Partial<CodeTraits>): CodeTraits {
  const { exposure, overseen, inspectsSink = false, plans = false, collects = null, approval = false } = type;
  const { dryRun = false, isPipeline = false, partitions = null, routing, keyHash, isStateless } = type;
  return {
    exposure,
    overseen,
    inspectsSink,
    plans,
    collects,
    approval,
    dryRun,
    isPipeline,
    partitions,
    ...(routing !== undefined && { routing }),
    ...(keyHash !== undefined && { keyHash }),
    ...(isStateless && { isStateless }),
  };
}

/** A job or an order, as far as it names what runs. */
export interface Coded {
  readonly name: string;
  readonly code?: JobCode | undefined;
}

/** The names that a worker must offer to run the job. */
export function neededOffers({ name, code }: Coded): readonly string[] {
  if (code === undefined) return [name];
  return code.kind === 'files' ? [name, CODE_OFFER.name] : [CODE_OFFER.name];
}
