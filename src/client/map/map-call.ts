/**
 * One call of `map`: its options, the labels by which its jobs are found, and the part of the client that it uses.
 *
 * Invariant: the labels of a call never change between releases, since they find the jobs of earlier ones.
 */

import { createHash } from 'node:crypto';
import type { RecordBatch } from 'apache-arrow';
import { derivedId } from '../../base/ids/derived-id.ts';
import type { Json } from '../../base/types.ts';
import type { Match } from '../../jobtype/calls/answer-matching.ts';
import type { Archive } from '../../jobtype/code/archive.ts';
import { digestedText } from '../../jobtype/code/map-values.ts';
import type { SubmitOptions } from '../../protocol/api/given-options.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import type { FailuresJson, JobJson, RangeJson } from '../../protocol/api/jobs.ts';
import type { CompareRequest, ComparisonJson } from '../../protocol/api/reuse.ts';
import type { MapNotice } from '../../rerun/map/map-notice.ts';
import type { Labels } from '../../state/model/annotations.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import type { Controls, Settings } from '../../state/model/job-types.ts';
import type { CodeOptions } from '../code/code-source.ts';
import type { SubmitRequest, WithCode } from '../submit/submit-options.ts';

/** Maximum job ids that a call tries. An id is used up by each other namespace that made the same call. */
export const MAP_IDS_MAX = 1_000;

export interface MapItemsOptions extends Pick<CodeOptions, 'onCode'> {
  /** The function gets lists of at most this many items, and returns one answer for each. */
  readonly chunk?: number;
  /** The key by which the answers to a chunk are matched to its items, such as `id`. Default: by position. */
  readonly match?: Match;
  /** Maximum concurrent calls. */
  readonly parallel?: number;
  /** Values for the function: `context.params`. */
  readonly params?: { readonly [name: string]: Json };
  /** The command that starts Python, such as `uv run`. */
  readonly python?: string;
  /** Additional job options. A continued job takes the new values. */
  readonly options?: SubmitOptions;
  readonly title?: string;
  /** An item that is done under this name does not run again, and every other item does. */
  readonly runName?: string;
  /** Run all items from scratch. */
  readonly again?: boolean;
  /** Run only the items that the last call with this code, these params and this title has not done. */
  readonly reuse?: boolean;
  /**
   * Keep the answers of the previous call even if the code has changed, and run the other items with the present code.
   */
  readonly amend?: boolean;
  /** This is called with the job before the first answer. */
  readonly onJob?: (job: JobJson) => void;
  /**
   * Receives notices about what happens to a previous job. By default, all kinds but `stored` and `other-items` go to
   * `onWarning` of the client.
   */
  readonly onNotice?: (notice: MapNotice) => void;
  /** Aborts the call, which rejects with the signal's reason. The job continues. */
  readonly signal?: AbortSignal;
}

export interface MapCall {
  readonly code: Archive;
  readonly metadata: Fields;
  /** The JSON of each item. */
  readonly items: readonly string[];
  readonly options: MapItemsOptions;
  notify(notice: MapNotice): void;
}

export interface MapClient {
  readonly results: {
    follow(id: string, options: { stop: AbortSignal; signal?: AbortSignal }): AsyncIterable<RecordBatch>;
  };
  store(name: string, table: { item: readonly string[] }, options: { ttlMs: number }): Promise<unknown>;
  submit(request: MapRequest, options: Pick<CodeOptions, 'onCode'>): Promise<JobJson>;
  list(options: { limit: number; labels: Labels }): Promise<readonly JobJson[]>;
  compare(id: string, rows: CompareRequest, options: { signal?: AbortSignal }): Promise<ComparisonJson>;
  show(id: string): Promise<JobJson>;
  retry(id: string): Promise<JobJson>;
  resume(id: string): Promise<JobJson>;
  label(id: string, changes: { labels: { readonly [name: string]: string | null } }): Promise<JobJson>;
  pause(id: string): Promise<JobJson>;
  cancel(id: string): Promise<JobJson>;
  set(id: string, options: Partial<Controls & Settings>, metadata?: Fields): Promise<JobJson>;
  failures(id: string, options: { range: RangeJson }): Promise<FailuresJson>;
  wait(
    id: string,
    options: { untilStalled: true; onLook?: (job: JobJson) => Promise<void>; signal?: AbortSignal },
  ): Promise<JobJson>;
}

export type MapRequest = WithCode<SubmitRequest> & { readonly input: string };

export function deliveryOf({ options }: MapCall): string {
  return options.options?.delivery ?? 'at-least-once';
}

/** This label is equal for calls that differ only in their items and the version of their code. */
export function callLabel(call: MapCall, delivery = deliveryOf(call)): { readonly 'map-call': string } {
  const { metadata, code, options } = call;
  return {
    'map-call': derivedId('map', canonicalJson([metadata, delivery, code.manifest.label, options.title ?? null])),
  };
}

/** This label is equal for calls that differ only in their code and their title. */
export function itemsLabel(call: MapCall): { readonly map: string } {
  return { map: itemsDigest(call, canonicalJson([call.metadata, deliveryOf(call)])) };
}

/**
 * This label is equal for calls of one function over the same items and with the same title, whatever their options
 * are.
 */
export function workLabel(call: MapCall): Labels {
  return { 'map-work': itemsDigest(call, canonicalJson([call.code.manifest.label, call.options.title ?? null])) };
}

/** Returns the name of the dataset with the items. */
export function inputName({ code }: MapCall, itemsKey: string): string {
  return `map-${itemsKey}-${code.version.slice(0, 16)}`;
}

export function hasLabels(labels: Labels): (job: JobJson) => boolean {
  return (job) => Object.entries(labels).every(([key, value]) => job.labels[key] === value);
}

export function itemsDigest({ items }: MapCall, prefix = ''): string {
  const hash = createHash('sha256').update(prefix);
  for (const item of items) hash.update(`\n${digestedText(item)}`);
  return hash.digest('hex').slice(0, 32);
}
