/**
 * Why a job type cannot be loaded, as one line for its author: `index.ts:12: what is wrong: what to do`.
 */
import { readFile } from 'node:fs/promises';
import { basename, sep } from 'node:path';
import { errorText } from '../../../base/errors.ts';
import { unexportedClass } from '../../../jobtype/export-mistakes.ts';
import type { Described } from './type-describer.ts';

const PLACED = /^[^\s:]+:\d+: /;

/**
 * @param folder the job type's folder
 * @param entry absolute path of its index.js or index.ts
 */
export async function loadProblem(folder: string, entry: string, thrown: unknown): Promise<string> {
  const reason = errorText(thrown).trim().replaceAll(/\s+/g, ' ').replaceAll(`${folder}${sep}`, '');
  if (PLACED.test(reason)) return reason;
  const file = basename(entry);
  const line = lineOf(reason, await readFile(entry, 'utf8').catch(() => ''));
  return `${file}${line === null ? '' : `:${line}`}: ${reason}`;
}

/** Returns a probable mistake in a user's job type with its file and line, or null. */
export async function typeWarning(
  folder: string,
  entry: string,
  { warning, overseen }: Described['description'],
): Promise<string | null> {
  // The bundler drops an unused class, so only the source has it.
  const found = warning ?? (overseen ? null : unexportedClass(await readFile(entry, 'utf8')));
  return found === null ? null : loadProblem(folder, entry, found);
}

/** The line of the static member or class that the reason names; null without one. */
export function lineOf(reason: string, source: string): number | null {
  const [, member] = /^static (\w+)/.exec(reason) ?? [];
  const [, name] = /^it exports \d+ .* and (\w+): /.exec(reason) ?? /^its class (\w+) /.exec(reason) ?? [];
  const declared = member === undefined ? `\\bclass ${name}\\b` : `\\bstatic\\b[^=({]*\\b${member}\\b`;
  if (member === undefined && name === undefined) return null;
  const at = source.search(new RegExp(declared));
  return at < 0 ? null : source.slice(0, at).split('\n').length;
}
