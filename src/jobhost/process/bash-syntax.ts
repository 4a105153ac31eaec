/**
 * What bash reads in a script and a POSIX shell does not. The reader of program-shell.ts applies these patterns where quoting leaves
 * them active.
 *
 * Most users type their scripts in bash, while `sh` is dash on Debian and Ubuntu. dash misreads some of this syntax without an error:
 * `gzip -t a &> log` starts gzip in the background, and succeeds.
 */
import { existsSync, realpathSync } from 'node:fs';
import { basename, delimiter, join } from 'node:path';

/** `>&` counts only before the name of a file. */
export const BASH_OPERATOR = /&>|\|&|<<<|[<>]\(|\(\(|;;?&|>&(?=[ \t]*[a-zA-Z_./~{])|(?<=\w\+?=)\(/y;

const ITEM = String.raw`(?:[^\s{}"'\\:;&|<>(),]|\{[^{}]*\})*`;
const BOUND = String.raw`(?:-?\w+|\{[^{}]*\})`;
/** A brace expansion, such as `{a,b}` or `{1..9}`. An item may have a placeholder. Braces with a quote or a colon are JSON. */
export const BASH_BRACES = new RegExp(
  String.raw`\{(?:${ITEM}(?:,${ITEM})+|(?<range>${BOUND}\.\.${BOUND})(?:\.\.\d+)?)\}`,
  'y',
);

/** These are `$[1]`, an indirection, a subscript, a replacement, a change of case, a transformation, and a substring. */
export const BASH_EXPANSION = /\$\[|\$\{(?:!\w|#?\w+\[|(?:\w+|[@*])(?:[/^,@]|:(?![-=?+])))/y;

/** dash leaves these variables empty. */
export const BASH_VARIABLE =
  /\$\{?(S?RANDOM|SECONDS|EPOCH(?:SECONDS|REALTIME)|PIPESTATUS|BASHPID|BASH_REMATCH|E?UID|HOSTNAME|OSTYPE)\b/y;

/** Operators of arithmetic. dash reads `++n` as two signs. */
export const BASH_ARITHMETIC = /\*\*|\+\+|--|\d#/y;

const BUILTINS =
  /^(?:\[\[|function|select|coproc|source|declare|typeset|let|shopt|pushd|popd|mapfile|readarray|disown)$/;
/** The arguments that only bash knows, by the name of a builtin that both shells have. */
const ARGUMENTS = new Map([
  ['echo', /^-n?[eE][neE]*(?: |$)/],
  ['printf', /^-v |^\S*%q/],
  ['read', /^(?:-r )?-r?[adnNstu]/],
  ['set', /\bpipefail\b|^-[a-z]*E/],
  ['[', / (?:==|-v) |^-v /],
  ['test', / == |^-v /],
  ['trap', / ERR\b/],
  ['export', /^-[fn] /],
  ['local', /^-[aAinr]/],
  ['wait', /^-n/],
]);

/** Returns the part of a simple command that needs bash, or null. */
export function bashCommand(words: readonly string[], name: string | undefined): string | null {
  if (name === undefined) return null;
  if (BUILTINS.test(name) || /^\w+(?:\+|\[.*\]\+?)=/s.test(name)) return name;
  const [part] = ARGUMENTS.get(name)?.exec(words.slice(words.indexOf(name) + 1).join(' ')) ?? [];
  return part === undefined ? null : `${name} ${part.trim()}`;
}

/** The shell of BusyBox reads the other syntax as bash does, or reports an error. */
const MISREAD_BY_BUSYBOX = /^(?:\{|\(\(|\$[[A-Z])/;

/** Returns the words that take the place of `sh`. A machine without bash fails the program, unless its own shell will do. */
export function shellFor(bashSyntax: readonly string[]): readonly string[] {
  if (bashSyntax.length === 0) return ['sh'];
  const isBusyBox = pathOf('bash') === null && basename(pathOf('sh') ?? '') === 'busybox';
  if (isBusyBox && !bashSyntax.some((syntax) => MISREAD_BY_BUSYBOX.test(syntax))) return ['sh'];
  // With a socket as stdin, bash would take itself for the shell of rsh, and run ~/.bashrc.
  return ['bash', '--norc'];
}

function pathOf(program: string): string | null {
  const paths = (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, program));
  const path = paths.find((each) => existsSync(each));
  return path === undefined ? null : realpathSync(path);
}
