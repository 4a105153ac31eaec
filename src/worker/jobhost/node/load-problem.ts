/**
 * Why a job type cannot be loaded, as one line for its author: `index.ts:12: what is wrong: what to do`.
 */
import { readFile, realpath } from 'node:fs/promises';
import { basename, dirname, sep } from 'node:path';
import { errorText } from '../../../base/errors.ts';
import { shellWord } from '../../../base/text/shell.ts';
import { packageNameIn } from '../../../jobtype/code/compiler.ts';
import { unexportedClass } from '../../../jobtype/export-mistakes.ts';
import type { Described } from './type-describer.ts';

const PLACED = /^[^\s:]+:\d+: /;
/** The errors of `import` and of `require` for a package. */
const MISSING_PACKAGE = /Cannot find (?:package|module) '((?:@\w|\w)[^']*)'/;
const AWAIT_IN_COMMONJS = 'Top-level await is currently not supported';

/**
 * @param folder the job type's folder
 * @param entry absolute path of its index.js or index.ts
 */
export async function loadProblem(folder: string, entry: string, thrown: unknown): Promise<string> {
  const text = errorText(thrown)
    .replace(/Transform failed with \d+ errors?:\n.*?:\d+:\d+: ERROR: /, '')
    .replace(/\nRequire stack:\n- (.*)(?:\n- .*)*/, ' required from $1');
  const real = await realpath(folder).catch(() => folder);
  const line = text.trim().replaceAll(/\s+/g, ' ').replaceAll(`${real}${sep}`, '').replaceAll(`${folder}${sep}`, '');
  const reason = line + adviceFor(line, real);
  if (PLACED.test(reason)) return reason;
  const file = basename(entry);
  const at = lineOf(reason, await readFile(entry, 'utf8').catch(() => ''));
  return `${file}${at === null ? '' : `:${at}`}: ${reason}`;
}

/** A package belongs above the job type's folder, since all files inside are hashed. */
function adviceFor(reason: string, folder: string): string {
  if (reason.includes(AWAIT_IN_COMMONJS)) return ': put "type": "module" into package.json';
  const [, specifier] = MISSING_PACKAGE.exec(reason) ?? [];
  if (specifier === undefined) return '';
  const name = packageNameIn(specifier);
  const install = `run "npm install ${shellWord(name)}" in ${dirname(folder)}`;
  return name === specifier ? `: ${install}` : `: check its name, or ${install}`;
}

/** Returns a probable mistake in a user's job type with its file and line, or null. */
export async function typeWarning(
  folder: string,
  entry: string,
  { warning, overseen }: Described['description'],
): Promise<string | null> {
  // Only the source shows a class that is not exported.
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
