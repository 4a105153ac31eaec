/**
 * Finds passwords by their spelling, in texts and in JSON values, and replaces them with `***`.
 *
 * It is a heuristic for what users wrote in clear. Secrets of workers are masked by their value (src/base/secrets/).
 *
 * Invariants:
 * - Linear time, since every repetition is bounded or stops where the next match would begin.
 * - Masking twice changes nothing more.
 * - A placeholder stays.
 * - No replica calls it while it applies an entry, so the rules may change with any release.
 */
import { credentialNameEnds } from './credentials.ts';

const MASK = '***';

/** A fast pre-check: everything that is masked matches this. Most texts do not, and are scanned only once. */
const HINT = /pass|pwd|secret|token|key|authorization|bearer|cookie|identified|:\/\/|@tcp|mysql|maria|curl|redis-cli/i;

/** A value under the name of a credential is hidden, even if it does not look like one. */
const NAME_ENDS = credentialNameEnds('setting');
const NAME = new RegExp(`(?:${NAME_ENDS})$`, 'i');
/** Names that have such an ending but are not passwords. */
const OTHER_NAME = /(?:^-*no-password|(?:by|com|sur)pass|oldpwd|(?:page|next|continuation|fencing)[_-]?token)$/i;
/** Names that are also words of prose: `unexpected token: end`, `pass=12`. */
const COMMON_NAME = /^(?:pass|token|cookie|authorization)$/i;
const WORD_OR_NUMBER = /^(?:.{0,5}|[A-Z]?[a-z ]{1,15}|\d+)$/;

/** `{secret.NAME}` and other placeholders of job types; variables of a shell; parameters of SQL. */
const PLACEHOLDERS =
  /\{(?:(?:secret|row)\.[^{}]{1,256}|job|point|start|end|epoch)\}|\$\{[^{}]{1,256}\}|\$(?:[A-Z_][A-Z\d_]*|[a-z_]+|\d)\b/g;
/** The common schemes of the header `Authorization`. */
const SCHEME = /^(?:Bearer|Basic|Token) /i;
/** Any other scheme, unless prose or an option follows. It is masked too, since it may be a key without a scheme. */
const OTHER_SCHEME = /^[A-Za-z][A-Za-z-]{1,19} (?![a-z]{1,15}(?:[\s,.]|$)|[\s-])/;
/** Matches a command argument that names one of the programs in PLACES. */
const PROGRAM = /(?:^|\/)(?:(?:mysql|mariadb)[\w-]{0,16}|sshpass|redis-cli|curl)$/;
/** How many preceding arguments are searched for the program, which may follow `sudo`, `timeout` or `docker exec`. */
const PROGRAM_DISTANCE = 64;

/** A name before its value: `NAME=`, `NAME: `, `"NAME":` with quotes that may be escaped, or `--NAME `. */
const ASSIGNMENT = new RegExp(
  String.raw`(?<![\w-])([\w-]{0,64}?(?:${NAME_ENDS}))(\\{0,7}["']?[ \t]{0,8}(?:=>|[=:])[ \t]{0,8}|[ \t]{1,8})`,
  'gi',
);
/** Matches an opening quote. The first two alternatives are a single quote within a shell-quoted word. */
const QUOTE = /'\\''|\\x27|\\{0,7}["']/y;
const QUOTE_OR_LINE_END = /'\\''|\\x27|(?<!\\)\\*["']|\n/g;
const END_OF_WORD = /\\{0,7}["']|(?<!\\)\\n|[\s;&]|,(?=\s|$|\w{1,32}[=:])/g;
const END_OF_COOKIES = /\\{0,7}["']|(?<!\\)\\n|[\r\n]|(?<!;)\s|\s(?![\w.-]{1,64}=)/g;
const END_OF_PARAMETER = /\\{0,7}"|'(?=\s|$)|[\s&]/g;
/** Unquoted values that are not passwords: JSON constants and structures, SQL parameters, and command substitutions. */
const NO_VALUE = /^(?:(?:null|true|false)\b|[[=]|\{\s*\\*["'}]|[?:]|\$\()/i;

/**
 * Patterns that recognize a password by its context. The first group is what precedes it, and the second one the
 * password.
 */
const PLACES: readonly RegExp[] = [
  // postgres://user:PASSWORD@host, where both may have an `@`.
  /(:\/\/[^\s:/@]*(?:@[^\s:/?@",]*)?:)([^\s/@]+(?:@[^\s/?@",]*(?=@)){0,8})(?=@)/g,
  // A URL whose password has a slash, unless the password could be a port.
  /(:\/\/[\w.-]{0,64}:)(?![\d{$*])([^\s@"]{1,256})(?=@)/g,
  /(https?:\/\/)([\w-]{20,256})(?=@)/g,
  /(\w:)([^\s:@"]{1,256})(?=@tcp\()/g,
  /([?&](?:key|sig|signature|x-amz-signature|code)=)([\w%+/=.~-]{16,})/gi,
  // The address of a chat's webhook is its password.
  /(\/\/(?:hooks\.slack\.com|discord(?:app)?\.com\/api\/webhooks|[\w-]{1,64}\.webhook\.office\.com)\/)(?=[\w@/-]{0,256}?[\w-]{20})([\w@/-]+)/g,
  /(\bBearer )([\w.~+/=-]{16,})/g,
  /(\bIDENTIFIED BY '|\bPASSWORD ')([^'\s\\][^'\n]{0,256})(?=')/g,
  /(PRIVATE KEY-----\s)([A-Za-z\d+/=\s]+)/g,
  /(\b(?:mysql|mariadb)[\w-]{0,16} (?:[^\n|;&]{0,256}? )?-p["']?)([^\s"'\\][^\s"']*)/g,
  /(\b(?:sshpass -p ?|redis-cli (?:[^\n|;&]{0,256}? )?-a )["']?)([^\s"'\\][^\s"']*)/g,
  /(\bcurl (?:[^\n|;&]{0,256}? )?(?:-u ?|--user )["']?[^\s:"']{0,64}:)([^\s"'\\][^\s"']*)/g,
];

export function withoutPasswords(text: string): string {
  if (!HINT.test(text)) return text;
  const mask = (_: string, before: string, value: string): string => before + masked(value);
  return withoutAssigned(PLACES.reduce((rest, place) => rest.replace(place, mask), text));
}

function withoutAssigned(text: string): string {
  let result = '';
  let copied = 0;
  ASSIGNMENT.lastIndex = 0;
  for (let found = ASSIGNMENT.exec(text); found !== null; found = ASSIGNMENT.exec(text)) {
    const value = valueAfter(text, found);
    if (value === null) continue;
    const [start, end] = value;
    result += text.slice(copied, start) + maskedAs(found[1] ?? '', text.slice(start, end));
    copied = end;
    ASSIGNMENT.lastIndex = end;
  }
  return result + text.slice(copied);
}

/** Where the value of an assignment begins and ends; null if it has none. */
function valueAfter(text: string, { 0: whole, 1: name = '', 2: sign = '', index }: RegExpExecArray) {
  const start = index + whole.length;
  const head = text.slice(start, start + 40);
  if (OTHER_NAME.test(name) || (sign.trim() === '' && (!name.startsWith('-') || head.startsWith('-')))) return null;
  const quote = find(QUOTE, text, start)?.[0];
  if (quote !== undefined) {
    // This is the closing quote of a string that ends with the name, so no value follows.
    if (/^(?:$|[\s,;)\]}])/.test(head.slice(quote.length))) return null;
    return [start + quote.length, endOfQuoted(text, start + quote.length, quote)] as const;
  }
  // SQL: `SET password = lower(password)`.
  if (NO_VALUE.test(head) || (sign === ' = ' && /^\w+\(/.test(head))) return null;
  const endOfValue = /cookie$/i.test(name) && sign.includes(':') ? END_OF_COOKIES : END_OF_WORD;
  const end = /[?&]/.test(text[index - 1] ?? '') ? END_OF_PARAMETER : endOfValue;
  const scheme = SCHEME.exec(head)?.[0] ?? otherScheme(name, head);
  return [start, find(end, text, start + scheme.length)?.index ?? text.length] as const;
}

function otherScheme(name: string, value: string): string {
  return /authorization$/i.test(name) ? (OTHER_SCHEME.exec(value)?.[0] ?? '') : '';
}

/** Returns the index of the closing quote, or of the end of the line, since error texts may be truncated. */
function endOfQuoted(text: string, start: number, quote: string): number {
  for (let at = start; ; ) {
    const found = find(QUOTE_OR_LINE_END, text, at);
    if (found === null) return text.length;
    const [mark] = found;
    at = found.index + mark.length;
    if (mark === '\n') return found.index;
    // Each escaped backslash of the value has twice the length of the quote.
    if (mark.endsWith(quote) && (mark.length - quote.length) % (2 * quote.length) === 0) return at - quote.length;
  }
}

function find(pattern: RegExp, text: string, from: number): RegExpExecArray | null {
  pattern.lastIndex = from;
  return pattern.exec(text);
}

function maskedAs(name: string, value: string): string {
  if (COMMON_NAME.test(name) && WORD_OR_NUMBER.test(value)) return value;
  const rest = value.slice(otherScheme(name, value).length);
  return rest !== MASK && masked(rest) === rest ? value : masked(value);
}

function masked(value: string): string {
  const scheme = SCHEME.exec(value)?.[0] ?? '';
  const rest = value.slice(scheme.length);
  const literal = rest.replace(PLACEHOLDERS, '');
  const isPlaceholder = rest.startsWith('$(') || (literal !== rest && !/[\p{L}\p{N}]/u.test(literal));
  return rest === '' || isPlaceholder ? value : scheme + MASK;
}

// ---- JSON -----------------------------------------------------------------------------------------------------------

/** Called with the path of each field that is masked. */
type Found = (path: readonly string[]) => void;

/** Returns a masked copy of a JSON value, such as a job. Unlike plain text, JSON shows where each password ends. */
export function withoutPasswordFields<T>(value: T, found?: Found): T {
  // Only texts and numbers are replaced, by texts.
  return maskedValue(value, [], found) as T;
}

/** JSON text stays valid, and is unchanged if it has no password. */
export function withoutPasswordsInJson(json: string): string {
  if (!HINT.test(json)) return json;
  let isChanged = false;
  const value: unknown = withoutPasswordFields(JSON.parse(json), () => {
    isChanged = true;
  });
  return isChanged ? JSON.stringify(value) : json;
}

/** Whether a value has `***` in the place of a password. */
export function hasMaskedPassword(value: unknown): boolean {
  const sample = 'Hunter2'.repeat(3);
  const filled = JSON.stringify(value).replaceAll(MASK, sample);
  return withoutPasswordsInJson(filled).split(sample).length < filled.split(sample).length;
}

function maskedValue(value: unknown, path: readonly string[], found: Found | undefined): unknown {
  const noted = (before: unknown, after: unknown, where: readonly string[]): unknown => {
    if (after !== before) found?.(where);
    return after;
  };
  if (Array.isArray(value)) {
    return value.map((item, at) =>
      typeof item === 'string'
        ? noted(item, maskedField(path, maskedArgument(value, at)), path)
        : maskedValue(item, path, found),
    );
  }
  if (typeof value === 'object' && value !== null) {
    return Object.fromEntries(
      Object.entries(value).map(([key, one]) => [key, maskedValue(one, [...path, key], found)]),
    );
  }
  if (typeof value !== 'string' && typeof value !== 'number') return value;
  const shown = maskedField(path, String(value));
  return noted(value, shown === String(value) ? value : shown, path);
}

function maskedField(path: readonly string[], text: string): string {
  const name = path.at(-1) ?? '';
  // `PWD` alone is the working directory.
  const isNamed = NAME.test(name) && !OTHER_NAME.test(name) && !(name === 'PWD' && text.startsWith('/'));
  if (isNamed) return maskedAs(name, text);
  const isHook = name === 'onDone' || (name === 'url' && path.at(-2) === 'throttle');
  return isHook ? withoutRandomParts(withoutPasswords(text)) : withoutPasswords(text);
}

/** Masks long random parts of a URL's path and query, with which most services protect a webhook. */
function withoutRandomParts(url: string): string {
  const origin = /^\w+:\/\/[^/?#]*/.exec(url)?.[0] ?? '';
  const rest = url.slice(origin.length);
  return origin + rest.replace(/(?<![\w-]|\{secret\.)[\w-]{20,}/g, (part) => (/[\dA-Z]/.test(part) ? MASK : part));
}

/**
 * Masks an item of a list that may be a command, where `--password` and its value are two items, and a value may have
 * spaces.
 */
function maskedArgument(words: readonly unknown[], at: number): string {
  const word = String(words[at]);
  const previous = words[at - 1];
  const [, name = '', sign, value = ''] = /^([\w-]{1,80})(=|: ?)(.*)$/s.exec(word) ?? [];
  const isOption = sign === '=' && name.startsWith('-');
  const isWhole = sign === '=' ? !isScript(value, previous) : previous === '-H' || previous === '--header';
  if (isOption || (isWhole && NAME.test(name))) return name + sign + maskedField([name], value);
  if (typeof previous !== 'string') return word;
  const isValue = /^-[\w-]{1,80}$/.test(previous);
  if (!isValue && !word.startsWith('-')) return word;
  if (isValue && NAME.test(previous) && !word.startsWith('-')) return maskedField([previous], word);
  const earlier = words.slice(Math.max(0, at - PROGRAM_DISTANCE), at);
  // `docker run --name mysql -p3306:3306` publishes a port.
  const inner = /^-p[\d.]+:[\d:]+$/.test(word) ? undefined : earlier.findLast(isProgram);
  const isPassword = [words[0], inner].some((program) => {
    if (typeof program !== 'string') return false;
    const before = `${program.slice(-32)} ${isValue ? `${previous} ` : ''}`;
    return withoutPasswords(before + word) !== withoutPasswords(before) + withoutPasswords(word);
  });
  return isPassword ? MASK : word;
}

function isProgram(word: unknown): boolean {
  return typeof word === 'string' && PROGRAM.test(word.slice(-32));
}

/** Whether `NAME=value` is rather the beginning of a script, as in `sh -c 'PGPASSWORD=$PW psql'`. */
function isScript(value: string, previous: unknown): boolean {
  return (
    /\s/.test(value) && (previous === undefined || /^-[a-z]{0,4}c$/.test(String(previous)) || /^["']?\$/.test(value))
  );
}
