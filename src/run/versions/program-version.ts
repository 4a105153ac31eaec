/**
 * The version of a local program: a digest of the files that its command line runs, as the program or as the script of
 * an interpreter, and of the exported functions of bash that it calls.
 *
 * Other arguments are no part of it, since the command may write them. What a script imports or starts is not followed.
 */

import { hash } from 'node:crypto';
import { closeSync, openSync, readSync } from 'node:fs';
import { basename, delimiter, dirname, resolve } from 'node:path';
import { statsAt } from '../../base/system/file-version.ts';
import type { Json } from '../../base/types.ts';
import type { Fields } from '../../protocol/api/job-fields.ts';
import { bashFunction, isBashFunction } from '../../worker/jobhost/process/bash-syntax.ts';
import { findScript } from '../../worker/jobhost/process/program-shell.ts';
import { sha256OfFile } from './file-digests.ts';

const VERSION_DIGITS = 12;
const SHELLS = /^(?:(?:a|ba|da|k|mk|z|c|tc|fi)?sh|source|\.)$/;
const INTERPRETERS =
  /^(?:python|pypy|node|nodejs|tsx|ts-node|deno|bun|ruby|perl|php|lua|luajit|Rscript|julia|java|go|pwsh|tclsh)[\d.]*$/;
/** Programs whose script is the value of `-f`, and whose operands are data. */
const WITH_SCRIPT_OPTION = /^(?:[gmn]?awk|g?sed|jq|psql|make)$/;
/** Wrappers, which start a program or a script that one of their arguments names. */
const STARTERS =
  /^(?:env|exec|command|time|timeout|nice|ionice|nohup|setsid|stdbuf|taskset|flock|sudo|xargs|uv|uvx|poetry|pipenv|pdm|hatch|pixi|conda|mamba|micromamba|npx|pnpm|yarn|bundle)$/;
const SCRIPT_NAME = /\.(?:py|[cm]?[jt]s|rb|pl|sh|R)$/;
const BEFORE_PROGRAM = /^(?:\w+=.*|if|then|elif|else|while|until|do|!|\{)$/s;
/** Options that are followed by inline code, as in `python3 -c` and `perl -ne`. */
const INLINE_CODE = /^(?:-[a-zA-Z]{0,3}[ce]|--eval|--print)$/;
/** Options that name a file which is loaded before the script. */
const PRELOAD = /^(?:-r|--require|--import|--loader|--env-file|--config|--tsconfig)$/;
/** A compiled program in here belongs to the system, and an upgrade of it is not a change of the user's code. */
const SYSTEM_FOLDER = /^(?:\/usr)?\/s?bin$/;
/** Matches a comment, a redirection, an operator, or a word with its quotes. */
const TOKEN = /#.*|\d*[<>][<>&|]*|[\n;&|()`]|(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s;&|()`<>'"\\])+/g;

/**
 * Null if the command runs no file or function of the user.
 * @param metadata of a job of `exec`.
 * @throws PolarisError FILE_FAILED
 */
export async function programVersion(
  metadata: Json | undefined,
  files: readonly string[] = programFiles(metadata),
): Promise<string | null> {
  const functions = functionsVersion(metadata);
  if (files.length === 0) return functions;
  let digests = functions ?? '';
  for (const file of files) digests += await sha256OfFile(file);
  return hash('sha256', digests).slice(0, VERSION_DIGITS);
}

/** Null if the command calls no exported function. */
export function functionsVersion(metadata: Json | undefined): string | null {
  const bodies = programFunctions(metadata).map(bashFunction);
  if (bodies.length === 0) return null;
  return hash('sha256', bodies.join('\0')).slice(0, VERSION_DIGITS);
}

/** Returns the names of the exported functions that the command calls, also through each other. */
export function programFunctions(metadata: Json | undefined): string[] {
  return [...searchOf(metadata).functions];
}

/** Returns the first word of each command, unless it is an exported function. */
export function programNames(metadata: Json | undefined): string[] {
  return [...searchOf(metadata).programs].filter((word) => !isBashFunction(word));
}

/** Returns absolute paths, in the order of the command line. */
export function programFiles(metadata: Json | undefined): string[] {
  const { found, written } = searchOf(metadata);
  return [...found].filter((file) => !written.has(file));
}

/** The other files that the command line names, such as a model. The command may read or write them. */
export function argumentFiles(metadata: Json | undefined): string[] {
  const { found, written, named } = searchOf(metadata);
  return [...named].filter((file) => !found.has(file) && !written.has(file) && modeOf(file) !== null);
}

function searchOf(metadata: Json | undefined): Search {
  const { command, shell, cwd, env } = (metadata ?? {}) as Fields;
  const words = typeof command === 'string' || Array.isArray(command) ? [command].flat().map(String) : [];
  const search = new Search(resolve(typeof cwd === 'string' ? cwd : '.'), {
    ...process.env,
    ...(env as NodeJS.ProcessEnv),
  });
  if (shell === true) search.script(words.join(' '));
  else search.command(words);
  return search;
}

class Search {
  readonly found = new Set<string>();
  readonly functions = new Set<string>();
  readonly programs = new Set<string>();
  /** The targets of `>` and `-o`, as in `cc -o tool tool.c && ./tool`. */
  readonly written = new Set<string>();
  /** Each argument, as if it were a path. */
  readonly named = new Set<string>();
  readonly #environment: NodeJS.ProcessEnv;
  #cwd: string;

  constructor(cwd: string, environment: NodeJS.ProcessEnv) {
    this.#cwd = cwd;
    this.#environment = environment;
  }

  script(text: string): void {
    let words: string[] = [];
    let redirection: string | null = null;
    for (const token of [...(text.replaceAll('\\\n', '').match(TOKEN) ?? []), ';']) {
      if (/^[\n;&|()`#]/.test(token)) {
        this.command(words);
        words = [];
      } else if (/^\d*[<>]/.test(token)) redirection = token;
      else {
        // Each inner script is shorter than this one, so the recursion ends.
        for (const [, inner = ''] of token.matchAll(/\$\(([^)]*)\)/g)) this.script(inner);
        if (redirection === null) words.push(this.#expanded(token));
        else (redirection.includes('>') ? this.written : this.named).add(resolve(this.#cwd, this.#expanded(token)));
        redirection = null;
      }
    }
  }

  command(words: readonly string[]): void {
    const first = words.findIndex((word) => !BEFORE_PROGRAM.test(word));
    const [program, ...rest] = first < 0 ? [] : words.slice(first);
    if (program === undefined) return;
    this.programs.add(program);
    for (const [at, word] of rest.entries()) {
      (rest[at - 1] === '-o' ? this.written : this.named).add(resolve(this.#cwd, word.replace(/^-[\w-]+=/, '')));
    }
    const name = basename(program);
    const inline = SHELLS.test(name) || STARTERS.test(name) ? findScript([program, ...rest]) : null;
    if (inline !== null) this.script(rest[inline.index - 1] ?? '');
    else if (isBashFunction(program)) this.#function(program);
    else if (name === 'cd') this.#cwd = resolve(this.#cwd, rest[0] ?? '.');
    else if (STARTERS.test(name)) this.#started(rest);
    else if (SHELLS.test(name) || INTERPRETERS.test(name)) this.#interpreted(rest, SHELLS.test(name));
    else if (WITH_SCRIPT_OPTION.test(name)) this.#scriptOptions(rest);
    else this.#program(program);
  }

  /** Each function is read once, so the recursion ends. */
  #function(name: string): void {
    if (this.functions.has(name)) return;
    this.functions.add(name);
    this.script(bashFunction(name) ?? '');
  }

  #program(word: string): void {
    const file = this.#executable(word);
    if (file !== null && (!SYSTEM_FOLDER.test(dirname(file)) || isScript(file))) this.found.add(file);
  }

  #started(words: readonly string[]): void {
    for (const [at, word] of words.entries()) {
      // The value of a long option, as in `uv run --with black`, may be the name of a program that is not started.
      const isValue = /^--(?:with|from|python|package|name|group|extra)$/.test(words[at - 1] ?? '');
      if (isValue) continue;
      if (SCRIPT_NAME.test(word) && this.#add(word)) return;
      if (INTERPRETERS.test(basename(word)) || isBashFunction(word) || this.#executable(word) !== null) {
        this.command(words.slice(at));
        return;
      }
    }
  }

  #interpreted(words: readonly string[], isShell: boolean): void {
    for (const [at, word] of words.entries()) {
      const before = words[at - 1] ?? '';
      if (!isShell && INLINE_CODE.test(word)) return;
      if (word.startsWith('-') || word === 'run') continue;
      if (before === '-m' && !isShell) {
        for (const ending of ['.py', '/__main__.py']) this.#add(word.replaceAll('.', '/') + ending);
        return;
      }
      // A word that is not a file may be the value of an option. After a placeholder, the row is the script.
      const isLast = this.#add(word) ? !PRELOAD.test(before) : !before.startsWith('-') || word.includes('{');
      if (isLast) return;
    }
  }

  #scriptOptions(words: readonly string[]): void {
    for (const [at, word] of words.entries()) {
      const isValue = /^(?:-[a-zA-Z]*f|--file|--from-file)$/.test(words[at - 1] ?? '');
      const file = isValue ? word : /^(?:-f|--file=)(.+)/.exec(word)?.[1];
      if (file !== undefined) this.#add(file);
    }
  }

  /** Returns whether the word names a regular file. */
  #add(word: string): boolean {
    const file = resolve(this.#cwd, word);
    const isFile = modeOf(file) !== null;
    if (isFile) this.found.add(file);
    return isFile;
  }

  #executable(word: string): string | null {
    const folders = word.includes('/') ? ['.'] : (this.#environment['PATH'] ?? '').split(delimiter);
    const files = folders.map((folder) => resolve(this.#cwd, folder, word));
    return files.find((file) => ((modeOf(file) ?? 0) & 0o111) !== 0) ?? null;
  }

  /** Removes the quotes of a word, and fills in `~` and the variables of the environment. */
  #expanded(word: string): string {
    const environment: NodeJS.ProcessEnv = { ...this.#environment, PWD: this.#cwd };
    const filled = (text: string) =>
      text.replace(/\\(.)|\$(\w+)|\$\{(\w+)\}/g, (all, escaped, a, b) => escaped ?? environment[a ?? b] ?? all);
    return word
      .replace(/^~(?=\/)/, '$HOME')
      .replace(
        /'([^']*)'|"((?:\\.|[^"\\])*)"|(?:\\.|[^'"\\])+/g,
        (all, single, double) => single ?? filled(double ?? all),
      );
  }
}

/** Null unless the path is that of a regular file. */
function modeOf(path: string): number | null {
  const stats = statsAt(path);
  return stats?.isFile() ? stats.mode : null;
}

function isScript(path: string): boolean {
  const head = Buffer.alloc(2);
  try {
    const file = openSync(path, 'r');
    readSync(file, head);
    closeSync(file);
  } catch {
    // An unreadable file is not a script: only a compiled program runs without being readable.
  }
  return head.toString() === '#!';
}
