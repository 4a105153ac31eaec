/**
 * Bounded searches for the files that rows have written, and the names by which a log is told from their data.
 */
import { readdirSync } from 'node:fs';
import { basename, join, parse } from 'node:path';
import { orNull } from '../../base/failures/or-null.ts';

/** A search ends after this many entries, which take about 50 ms. */
export const SEARCHED_ENTRIES_MAX = 10_000;
/** Searching takes at most this part of the time. */
export const SEARCHING_SHARE = 0.02;
/** Schedulers name the log of a job after its id. */
export const SCHEDULER_LOG = /\.(?:out|err|log|[oe]\d+)$/;
/** Matches `run.log.1`, `run.log.gz` and `run.err`. */
const LOG_EXTENSION = /\.log(?![a-z])[^a-z]*(?:gz|txt)?$|\.err$/i;
/**
 * Matches a name whose last word is `log`, apart from numbers and from words for a file. So `error_log` and `log_file`
 * are logs, and `log_returns` is not. polarisd/code/_logs.py has the same patterns.
 */
const LOG_NAME = /(?<![a-z])log(?:s|ger)?[^a-z]*(?:f|fh|fp|file|handle|out|path|stream|writer)?[^a-z]*$/i;

/** Whether the name of the file, of its folder or of its variable says that it is a log. */
export function isLog(path: string, variable = ''): boolean {
  const words = variable.replace(/(?<=[a-z])(?=[A-Z])/g, ' ');
  const { dir, base, name } = parse(path);
  return LOG_EXTENSION.test(base) || LOG_NAME.test(name) || LOG_NAME.test(words) || /^logs?$/i.test(basename(dir));
}

/** Lists the folders breadth-first, without entering those of tools, such as `.polaris/`. */
export function entriesOf(tops: Iterable<string>, depth: number): string[] {
  const folders = Array.from(tops, (top) => [top, depth] as [string, number]);
  const paths: string[] = [];
  for (const [folder, left] of folders) {
    for (const entry of orNull(() => readdirSync(folder, { withFileTypes: true })) ?? []) {
      const path = join(folder, entry.name);
      if (paths.push(path) === SEARCHED_ENTRIES_MAX) return paths;
      if (left > 1 && entry.isDirectory() && !/^\.|^node_modules$/.test(entry.name)) folders.push([path, left - 1]);
    }
  }
  return paths;
}
