/**
 * Job types in TypeScript and sent code run as compiled modules. Their stack traces name the lines of the sources, and
 * nothing names the folder into which a worker has unpacked them.
 */

import { pathToFileURL } from 'node:url';
import { traceWithCauses } from '../../../base/secrets/error-causes.ts';
import { PACKAGE_DIR } from '../../../base/system/package.ts';

/** A function that makes the paths and URLs of files in a folder relative. */
export function relativeTo(directory: string): (text: string) => string {
  const url = pathToFileURL(directory).href;
  return (text) => text.replaceAll(`${url}/`, '').replaceAll(`${directory}/`, '');
}

/**
 * Returns the innermost line of sent code in a stack trace, such as `score.ts:12: `, ignoring the code's packages.
 * Returns an empty string if there is none.
 */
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

/**
 * The trace of an error in a task, with its causes. An error without a frame of job code keeps all frames, since it
 * comes from Polaris.
 */
export function taskTrace(error: Error): string {
  const trace = authorsTrace(error);
  return traceWithCauses(/\n\s+at /.test(trace) ? trace : (error.stack ?? trace), error);
}

/** The stack trace without the frames of Polaris and Node.js, which say nothing about a mistake in job code. */
export function authorsTrace({ stack, message }: Error): string {
  const engine = ['dist/', 'src/', 'node_modules/'].map((folder) => `${PACKAGE_DIR}/${folder}`);
  const places = [...engine, ...engine.map((folder) => pathToFileURL(folder).href), 'node:internal/', '(<anonymous>)'];
  const isHidden = (line: string): boolean => /^\s+at /.test(line) && places.some((place) => line.includes(place));
  return String(stack ?? message)
    .split('\n')
    .filter((line) => !isHidden(line))
    .join('\n');
}
