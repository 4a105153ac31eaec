/**
 * Encodes short strings without a native call.
 */

export const UTF8_BYTES_PER_UNIT_MAX = 3;
/** Up to this length, a loop encodes ASCII faster than a native call. */
const LOOP_LENGTH_MAX = 40;

/** Returns false unless the text is short ASCII. Either way, it may overwrite as many bytes as the text is long. */
export function writeAscii(text: string, bytes: Uint8Array, start: number): boolean {
  const { length } = text;
  if (length > LOOP_LENGTH_MAX) return false;
  let bits = 0;
  for (let at = 0; at < length; at++) {
    const unit = text.charCodeAt(at);
    bits |= unit;
    bytes[start + at] = unit;
  }
  return bits < 0x80;
}
