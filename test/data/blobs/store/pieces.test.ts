import { expect, test } from 'vitest';
import { BLOB_PIECE_BYTES } from '../../../../src/base/limits.ts';
import { digestNow, digestOf } from '../../../../src/data/blobs/store/pieces.ts';

test('a digest is that of the present content, whatever was hashed before', async () => {
  const piece = new Uint8Array(BLOB_PIECE_BYTES);
  for (const at of [0, 0, 15, 16, piece.length - 1, piece.length - 1]) {
    piece[at]! ^= 1;
    for (const part of [piece, piece.subarray(0, -1), piece.subarray(0, 0)]) {
      const digest = await digestOf(part);
      expect(digest).toEqual(new Uint8Array(digestNow(part)));
      digest.fill(0);
    }
  }
});
