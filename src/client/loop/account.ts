/**
 * Finds the texts that may name the account of a credential. A new credential is a renewal only if none of them has
 * changed.
 *
 * A script logs in before its loop, so its mapper need not reach the account's name. polarisd/code/_account.py is the
 * counterpart.
 */
import { readFileSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { types } from 'node:util';
import { orNull } from '../../base/failures/or-null.ts';
import { visibleVariablesOf } from './closure.ts';
import { digestOf, isPlainObject } from './digests.ts';
import { MASK, Masker, TEXT_LENGTH_MAX } from './masker.ts';
import type { Reads } from './reads.ts';

/** Enough for `config.profiles.default.user`. */
const SEARCH_DEPTH = 3;
/** An object with more fields is data. */
const FIELDS_MAX = 50;
/** Maximum number of strings taken from variables, since each call of `map` masks them all. */
const TEXTS_MAX = 2_000;
/** A number this close to the clock is a timestamp. Any other may be the id of an account. */
const RECENT_SECONDS = 86_400;
const LITERAL = /(?<=["'`])[\w./-]+(?=["'`])/g;
/**
 * Matches a path passed to `readFile`. V8 drops the variables that no function names, so their files are searched
 * instead.
 */
const READ_FILE = /(?<=readFile(?:Sync)?\( ?["'`])[\w./-]+/g;
const CONFIG_FILE = /\.(?:cfg|conf|env|ini|json|toml|ya?ml)$/;
const ENTRY = /^[ \t]*(?:export )?([\w.-]+)[ \t]*[=:][ \t]*["']?([^"'\r\n]*)/gm;
const TIME =
  /(?<!\d)(?:20\d\d[-/._]?[01]\d[-/._]?[0-3]\d(?:[T _-]?\d\d(?:[-:._]?\d\d){1,2})?|\d\d:\d\d:\d\d)(?:[.,]\d+)?(?!\d)/g;
const EPOCH = /(?<!\d)(\d{10})\d*(?:\.\d+)?/g;

type Named<Value> = readonly [name: string, value: Value];

/**
 * @param source the text of the calling file
 * @param isFormer as in `Masker`
 */
export function accountDigest(
  credentials: readonly string[],
  mapper: object,
  reads: Reads,
  source: string,
  isFormer: boolean,
): string {
  const unread = [...reads].flatMap(([owner, { named }]) => entriesOf(owner).filter(([name]) => !named.has(name)));
  const words = new Set(source.match(/\w{2,}/g));
  const environment = Object.entries(process.env).filter(([name]) => words.has(name));
  const texts = [
    ...textsIn([...unread, ...environment], 0),
    ...textsIn(visibleVariablesOf(mapper), SEARCH_DEPTH).slice(0, TEXTS_MAX),
    ...process.argv.slice(2).map((word, at, all): Named<string> => [all[at - 1] ?? '', word]),
  ];
  const names = ['.env', ...(source.match(LITERAL) ?? []), ...texts.map(([, text]) => text)];
  const files = new Set([...names.filter((name) => CONFIG_FILE.test(name)), ...(source.match(READ_FILE) ?? [])]);
  texts.push(...[...files].flatMap(textsOfFile));

  const masker = new Masker(process.env, credentials, isFormer);
  // A text may contain a credential that only a later name reveals.
  for (const [name, text] of texts) masker.mask(text, name);
  const kept = texts.flatMap(([name, text]) => {
    const masked = masker.mask(text);
    return masked === MASK ? [] : withoutTimes(`${masker.mask(name)}=${masked}`);
  });
  return digestOf(JSON.stringify([...new Set([...kept, ...credentials.map(subjectOf)])].sort()));
}

/** Getters are not called, since they may have side effects. */
function entriesOf(owner: object): Named<unknown>[] {
  return Object.entries(Object.getOwnPropertyDescriptors(owner)).map(([name, { value }]) => [name, value]);
}

/** Collects the strings in these fields and in nested plain objects. Arrays are skipped, since they hold data. */
function textsIn(fields: readonly Named<unknown>[], depth: number, seen = new Set<object>()): Named<string>[] {
  return fields.flatMap(([name, value]): Named<string>[] => {
    if (typeof value === 'string') return value.length <= TEXT_LENGTH_MAX ? [[name, value]] : [];
    if (depth === 0 || typeof value !== 'object' || value === null || types.isProxy(value)) return [];
    if (seen.has(value) || !isPlainObject(value)) return [];
    seen.add(value);
    // The exports of a module throw until it is initialized.
    const inner = orNull(() => (Object.keys(value).length <= FIELDS_MAX ? entriesOf(value) : null));
    return textsIn(inner ?? [], depth - 1, seen);
  });
}

function textsOfFile(name: string): Named<string>[] {
  return [...new Set([resolve(name), resolve(dirname(process.argv[1] ?? ''), name)])].flatMap((path) => {
    const stats = orNull(() => statSync(path, { throwIfNoEntry: false }));
    if (!stats?.isFile() || stats.size > TEXT_LENGTH_MAX) return [];
    const content = orNull(() => readFileSync(path, 'utf8').trim()) ?? '';
    if (!CONFIG_FILE.test(name)) return content.includes('\n') ? [] : [[name, content] as const];
    return (
      orNull(() => textsIn([['', JSON.parse(content)]], SEARCH_DEPTH)) ??
      Array.from(content.matchAll(ENTRY), ([, key = '', text = '']): Named<string> => [key, text])
    );
  });
}

function withoutTimes(text: string): string {
  const isRecent = (seconds: string): boolean => Math.abs(Number(seconds) - Date.now() / 1_000) < RECENT_SECONDS;
  return text.replace(TIME, '').replace(EPOCH, (number, seconds: string) => (isRecent(seconds) ? '' : number));
}

/** Returns the issuer and the subject of a JSON Web Token, and the same text for all other credentials. */
function subjectOf(credential: string): string {
  const claims = orNull(() => JSON.parse(Buffer.from(credential.split('.')[1] ?? '', 'base64url').toString()));
  return JSON.stringify([claims?.iss, claims?.sub]);
}
