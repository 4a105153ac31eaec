/**
 * Finds the files that the rows of a job name: in a text column, or through a word of the command line such as
 * `in/{row.id}.jpg`.
 */

import { isAbsolute, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { DataType, type RecordBatch } from 'apache-arrow';
import { orNull } from '../../base/failures/or-null.ts';
import type { Point } from '../../base/types.ts';
import type { InputBatch } from '../../http/results/job-input.ts';
import { isOfData, placeholdersIn } from '../../protocol/api/program-placeholders.ts';
import { type FileStats, fileStats } from '../folder/written-sources.ts';
import type { Input } from '../model/input.ts';
import { pathReader } from './row-files.ts';

/**
 * The search ends after this many rows or files. Each file costs two system calls per command, and 150 bytes in the
 * record.
 */
export const NAMED_FILES_MAX = 100_000;
/**
 * A column is skipped after this many consecutive rows without a file, so that an input without paths is hardly read.
 */
export const ROWS_WITHOUT_FILE_MAX = 1_000;
/** A network disk may take milliseconds for each file, and the job waits for the search. */
export const FILE_SEARCH_MS = 5_000;
/** Rows per turn of the event loop. The node shares this thread, and must get a turn even on a slow disk. */
const ROWS_PER_TURN = 256;
/** This is PATH_MAX of macOS. A longer cell is prose, for which a system call would only build an error. */
const PATH_LENGTH_MAX = 1_024;
/** Matches a word of a command line without its quotes and operators. The name of a column may have spaces. */
const WORD = /(?:\{row\.[^{}]+\}|[^\s'"=<>|;&()])+/g;

export interface NamedFile {
  readonly path: string;
  readonly stats: FileStats;
  /** This value of `--files` yields the path. */
  readonly template: string;
  /** At least one of the rows that name the file is done. */
  isDone: boolean;
  /** At least one of the rows that name the file is not done. */
  isLeft: boolean;
}

export interface JobRows {
  readonly start: Point;
  readonly end: Point;
  /** The command line and the working directory belong to a program. For other calls they are empty. */
  readonly command: string;
  readonly cwd: string;
  batchWith(point: Point): Promise<InputBatch>;
  isDone(point: Point): boolean;
}

export async function findNamedFiles(rows: JobRows, now: () => number): Promise<NamedFile[]> {
  const files = new Map<string, NamedFile>();
  const add = (name: string | null, template: string, point: Point): boolean => {
    if (name === null || name.length > PATH_LENGTH_MAX) return false;
    const path = pathOf(name, rows.cwd);
    let file = files.get(path);
    if (file === undefined) {
      const stats = fileStats(path);
      if (stats === null) return false;
      file = { path, stats, template, isDone: false, isLeft: false };
      files.set(path, file);
    }
    if (rows.isDone(point)) file.isDone = true;
    else file.isLeft = true;
    return true;
  };

  const end = Math.min(rows.end, rows.start + NAMED_FILES_MAX);
  if (end <= rows.start) return [];
  const { batch: first } = await rows.batchWith(rows.start);
  let columns = templatesOf(first, rows.command).map((template) => ({ template, misses: 0 }));
  const deadline = now() + FILE_SEARCH_MS;
  for (let from = rows.start; from < end && columns.length > 0 && files.size < NAMED_FILES_MAX && now() < deadline; ) {
    const { batch, start } = await rows.batchWith(from);
    const to = Math.min(end, from + ROWS_PER_TURN, start + batch.numRows);
    for (const column of columns) {
      const nameAt = pathReader(column.template, batch);
      for (let point = from; point < to; point++) {
        column.misses = add(nameAt(point - start), column.template, point) ? 0 : column.misses + 1;
      }
    }
    columns = columns.filter(({ misses }) => misses < ROWS_WITHOUT_FILE_MAX);
    from = to;
    await nextTurn();
  }
  return [...files.values()];
}

/** Returns those of the paths that a row of the input names. */
export function pathsNamedIn(
  input: Pick<Input, 'read'>,
  { command, cwd }: Pick<JobRows, 'command' | 'cwd'>,
  paths: ReadonlySet<string>,
): Promise<string[]> {
  return input.read(async (batches) => {
    const found = new Set<string>();
    for await (const batch of batches) {
      for (const template of templatesOf(batch, command)) {
        const nameAt = pathReader(template, batch);
        for (let row = 0; row < batch.numRows; row++) {
          const name = nameAt(row);
          if (name !== null && paths.has(pathOf(name, cwd))) found.add(pathOf(name, cwd));
        }
      }
      if (found.size === paths.size) break;
    }
    return [...found];
  });
}

function pathOf(name: string, cwd: string): string {
  return cwd === '' || isAbsolute(name) ? name : join(cwd, name);
}

/** Returns only templates that `--files` accepts. */
function templatesOf(batch: RecordBatch, command: string): string[] {
  const { fields } = batch.schema;
  const cells = fields
    .filter(({ type }) => isText(type))
    .map(({ name }) => (fields.length === 1 ? '{}' : `{row.${name}}`));
  const words = (command.match(WORD) ?? []).filter((word) => placeholdersIn(word).some(isOfData));
  return [...new Set([...words, ...cells])].filter((template) => orNull(() => pathReader(template, batch)) !== null);
}

function isText(type: DataType): boolean {
  return DataType.isDictionary(type) ? isText(type.dictionary) : DataType.isUtf8(type) || DataType.isLargeUtf8(type);
}
