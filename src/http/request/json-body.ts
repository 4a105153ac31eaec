/**
 * Parses JSON bodies strictly, so that the value on this node is exactly what the client wrote.
 *
 * JSON.parse alone accepts too much: decoded bytes that are not UTF-8, 1e400 as Infinity, and `__proto__`, which a
 * later copy may turn into a prototype. These are rejected, as is nesting that could overflow the stack of recursive
 * code. As documented, numbers are IEEE doubles (RFC 8259 §6), and the last of several equal keys counts. Metadata has
 * no schema that would notice a rounded number, so it is rejected here.
 */
import { errorText, PolarisError } from '../../base/errors.ts';
import { JSON_DEPTH_MAX } from '../../base/limits.ts';
import { roundingIn } from '../../base/text/json-numbers.ts';
import type { Json } from '../../base/types.ts';
import { clipText } from '../../state/model/text.ts';

/** Maximum length of a value's place in an error. */
const PLACE_LENGTH_MAX = 200;

const UTF8 = new TextDecoder('utf-8', { fatal: true });

/** The value; undefined for an empty body. @throws PolarisError BAD_JSON, BAD_METADATA */
export function parseJsonBody(body: Uint8Array): Json | undefined {
  if (body.length === 0) return undefined;
  let text: string;
  let value: Json;
  try {
    text = UTF8.decode(body);
    value = JSON.parse(text);
  } catch (cause) {
    throw new PolarisError('BAD_JSON', `the body is not JSON: ${errorText(cause)}`, { cause });
  }
  // Strings need checking only if the text has `__proto__` or an escape. Decoded UTF-8 has no lone surrogates, so only
  // an escape can hide one, or that key.
  checkJson(value, [], text.includes('\\u') || text.includes('__proto__'));
  const rounding = roundingIn(text, (path) => (path.includes('metadata') ? path.join('.') : null));
  if (rounding !== null) throw new PolarisError('BAD_METADATA', rounding);
  return value;
}

/**
 * @param path the keys that lead to the value
 * @param checksTexts whether any string can be invalid
 */
function checkJson(value: Json, path: (string | number)[], checksTexts: boolean): void {
  if (path.length > JSON_DEPTH_MAX)
    throw new PolarisError('BAD_JSON', `the body is nested deeper than ${JSON_DEPTH_MAX} levels`);
  if (typeof value === 'string') {
    if (checksTexts) checkText(value, path);
  } else if (typeof value === 'number' && !Number.isFinite(value)) {
    throw refusal('the body has a number outside ±1.8e308', path);
  } else if (typeof value === 'object' && value !== null) {
    for (const [key, item] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
      if (checksTexts && typeof key === 'string') checkKey(key, path);
      path.push(key);
      checkJson(item, path, checksTexts);
      path.pop();
    }
  }
}

type Path = readonly (string | number)[];

function checkKey(key: string, path: Path): void {
  if (key === '__proto__') throw refusal('the key "__proto__" is not allowed', path);
  checkText(key, path);
}

/** A lone surrogate has no UTF-8 encoding, so it would change when stored (RFC 8785 §3.2.2.2 rejects it too). */
function checkText(text: string, path: Path): void {
  if (/\p{Surrogate}/u.test(text)) throw refusal('a string has a lone surrogate', path);
}

function refusal(what: string, path: Path): PolarisError {
  return new PolarisError(
    'BAD_JSON',
    path.length === 0 ? what : `${what}, in ${clipText(path.join('.'), PLACE_LENGTH_MAX)}`,
  );
}
