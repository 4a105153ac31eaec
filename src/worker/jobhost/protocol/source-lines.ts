/**
 * Job types in TypeScript and sent code run as compiled modules. Their stack traces name the lines of the sources, and nothing
 * names the folder into which a worker has unpacked them.
 */
import { pathToFileURL } from 'node:url';

/** How the names of compiled modules end. */
export const COMPILED_SUFFIX = '.ts.mjs';

/** Called before the module is imported. Other job types do without, since Node then reads the source maps of all modules. */
export function showSourceLines(module: string, isSent = false): void {
  if (isSent || module.endsWith(COMPILED_SUFFIX)) process.setSourceMapsEnabled(true);
}

/** A function that makes the paths and URLs of files in a folder relative. */
export function relativeTo(directory: string): (text: string) => string {
  const url = pathToFileURL(directory).href;
  return (text) => text.replaceAll(`${url}/`, '').replaceAll(`${directory}/`, '');
}

/** `score.ts:12: `, the innermost line of sent code in a stack trace, outside of its packages; empty without one. */
export function placeIn(thrown: unknown, directory: string): string {
  const stack = thrown instanceof Error ? String(thrown.stack) : '';
  const folders = [pathToFileURL(directory).href, directory].map((folder) => `${folder}/`);
  for (const frame of stack.split('\n').filter((line) => /^\s+at /.test(line))) {
    const inFolder = folders.map((folder) => frame.split(folder)[1]).find((rest) => rest !== undefined);
    const [, place] = /^(.+?:\d+):\d+\)?$/.exec(inFolder ?? '') ?? [];
    if (place !== undefined && !place.includes('node_modules/')) return `${place}: `;
  }
  return '';
}
