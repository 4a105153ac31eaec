/**
 * Well-formed text. A string with half a surrogate pair has no UTF-8 encoding, and codecs replace it differently, so replicas
 * would differ after one of them was restored from a snapshot.
 */
import { abridged } from '../../base/cut-text.ts';

// With the `u` flag, only a surrogate outside a pair matches.
// With the flag `u` a pair is one character outside of this range. Unicode properties cost a millisecond at each start.
const LONE_SURROGATE = /[\ud800-\udfff]/u;
const LONE_SURROGATES = /[\ud800-\udfff]/gu;

export function isWellFormed(text: string): boolean {
  return !LONE_SURROGATE.test(text);
}

/** Cuts a text to `lengthMax` UTF-16 units, between characters. The result is well-formed, even if the text is not. */
export function clipText(text: string, lengthMax: number): string {
  const cut = text.length > lengthMax ? abridged(text, lengthMax - 1) : text;
  return cut.replace(LONE_SURROGATES, '\ufffd');
}

/**
 * As `clipText`, while a command is applied. Replicas of all protocol versions must get the same text, so half a pair becomes
 * U+FFFD here, which `shownClipped` removes.
 */
export function clipApplied(text: string, lengthMax: number): string {
  const cut = text.length > lengthMax ? `${text.slice(0, lengthMax - 1)}…` : text;
  return cut.replace(LONE_SURROGATES, '\ufffd');
}

/** A text of `clipApplied` as users see it. */
export function shownClipped(text: string): string {
  return text.replace(/\ufffd…$/, '…');
}

const encoder = new TextEncoder();
/** Longer texts are counted faster by encoding them. */
const COUNTED_LENGTH_MAX = 512;

/** Length in bytes. */
export function utf8Length(text: string): number {
  if (text.length > COUNTED_LENGTH_MAX) return encoder.encode(text).length;
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) > 0x7f) return encoder.encode(text).length;
  return text.length;
}
