/**
 * Input: the rows of a run, which the front end has read to their end and hashed.
 */

import type { BatchSource } from '../../data/arrow/sources.ts';
import type { CsvStyle } from '../../data/text/csv-style.ts';
import type { FormatName } from '../../protocol/api/media-types.ts';
import type { RunClient, RunHost } from './host.ts';

export interface Input {
  /** SHA-256 in hex, of the content and of how it is read. */
  readonly hash: string;
  /** The name of the dataset that stores the input. */
  readonly name: string;
  /** The file as it was given, or `stdin`. */
  readonly label: string;
  /** The number of rows. Null for a table, which the cluster parses. */
  readonly rows: number | null;
  /** The number of list values that were left out of the rows and the hash. */
  readonly leftOut: number;
  /**
   * Stores the input as a dataset while `submit` runs. Calls `submit` again if another command removes the dataset too
   * early.
   */
  store<T>(client: Pick<RunClient, 'datasets'>, submit: (name: string) => Promise<T>): Promise<T>;
  /**
   * Returns the same rows with these columns as text, unless the user has given their types or the format has its own.
   */
  asText(columns: readonly string[]): Promise<(Pick<Input, 'store'> & { readonly columns: readonly string[] }) | null>;
  /** Parses the input locally, as a node would. `use` is called a second time if later rows need other types. */
  read<T>(use: (batches: BatchSource) => Promise<T>): Promise<T>;
  /** How the file is written, without its optional keys; null for a list. */
  form(): Promise<TableForm | null>;
  /**
   * The keys that some JSON objects lack and none has as null. Call it after `store`, which saves reading the input
   * again.
   */
  optionalKeys(signal?: AbortSignal): Promise<readonly string[]>;
  dispose(): Promise<void>;
}

export interface TableForm {
  readonly format: FormatName | 'xlsx';
  /** Only CSV has a style. TSV is CSV with tabs. */
  readonly style?: CsvStyle;
  /** JSON lines leave out these keys where they are null. */
  readonly optionalKeys?: readonly string[];
}

/** Makes an input of bytes that the engine has produced. */
export type InputReader = (bytes: AsyncIterable<Uint8Array>) => Promise<Input>;

export interface RowFiles {
  /** One line for each row of the input. */
  readonly digests: Input;
  /** Stands for the content of the input and of its files in the key of a run. */
  readonly content: string;
  /** Call it when no task runs any more. It warns of the files that have changed since they were read. */
  settle(host: RunHost): Promise<void>;
}
