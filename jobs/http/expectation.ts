/**
 * Judges an answer by its body, for services that refuse a request with status 200.
 */
import { abridged } from '../../src/base/cut-text.ts';
import type { Json as Expected } from '../../src/base/types.ts';
import { isObject, type Json, parseJson } from '../../src/data/text/json-parser.ts';
import { follow } from './paths.ts';

/** Values by their path in a JSON body, such as `data.items.0.ok`. */
export type Expectation = Readonly<Record<string, Expected>>;

/** Characters of an expected value that become part of an error. */
const VALUE_CHARACTERS = 100;

/** As in JSONPath, jq and JSON Pointer: `$.a`, `.a`, `/a`, `a[0]`, `a[]`, `a.*.b`. */
const OTHER_SYNTAX = /^(?:\$?\.|\/)|\[(?:-?\d*|\*)\]|(?:^|\.)\*(?:\.|$)/;

/** The first path that is written in another syntax. It would find nothing, which `null` matches. */
export function foreignPath(wanted: Expected): string | undefined {
  if (typeof wanted !== 'object' || wanted === null) return undefined;
  return Object.entries(wanted)
    .map(([path, value]) => (OTHER_SYNTAX.test(path) ? path : foreignPath(value)))
    .find((path) => path !== undefined);
}

/** Why a body is not as expected; null if it is. */
export function unmet(expectation: Expectation, text: string): string | null {
  let body: Json;
  try {
    body = parseJson(text);
  } catch {
    return 'its body is not JSON';
  }
  const [path, value] = Object.entries(expectation).find(([at, wanted]) => !matches(wanted, valueAt(body, at))) ?? [];
  return path === undefined ? null : `"${path}" is not ${abridged(JSON.stringify(value), VALUE_CHARACTERS)}`;
}

function valueAt(body: Json, path: string): Json | undefined {
  const { value, isWhole } = follow(body, path);
  return isWhole ? value : undefined;
}

/** Null also stands for a missing field, and an object may have further fields. */
function matches(wanted: Expected, found: Json | undefined): boolean {
  if (wanted === null) return found === null || found === undefined;
  if (typeof wanted !== 'object')
    return wanted === found || (typeof found === 'bigint' && wanted === Number(found) && Number.isSafeInteger(wanted));
  const isAlike = Array.isArray(wanted)
    ? Array.isArray(found) && found.length === wanted.length
    : found !== undefined && isObject(found);
  return isAlike && Object.entries(wanted).every(([key, value]) => matches(value, valueAt(found ?? null, key)));
}
