/**
 * Puts the tag of a program before each line of its stdout, as `--tag` of GNU parallel does.
 */
import { MIB } from '../../../base/units.ts';

/** Short lines with a long tag grow many times, so they are passed on in pieces of about this size. */
const PIECE_BYTES = 1 * MIB;
const NEWLINE = 0x0a;

export function* taggedLines(pieces: Iterable<Buffer>, tag: string): Generator<Buffer> {
  const prefix = Buffer.from(tag);
  const parts: Buffer[] = [];
  let bytes = 0;
  let isLineStart = true;
  for (const piece of pieces) {
    for (let at = 0; at < piece.length; ) {
      const end = piece.indexOf(NEWLINE, at) + 1 || piece.length;
      if (isLineStart) parts.push(prefix);
      parts.push(piece.subarray(at, end));
      bytes += end - at + (isLineStart ? prefix.length : 0);
      isLineStart = piece[end - 1] === NEWLINE;
      at = end;
      if (bytes < PIECE_BYTES) continue;
      yield Buffer.concat(parts.splice(0));
      bytes = 0;
    }
  }
  if (bytes > 0) yield Buffer.concat(parts);
}
