/**
 * LZ4, of Parquet pages (blocks) and Arrow buffers (frames), decompressed into an output of known size.
 *
 * Implemented here because common libraries trust their input: a match is copied to its full length even beyond the
 * output. Errors are plain; callers add which file is damaged.
 */

/** Copies literals and matches into the output. A match may overlap its own copy. */
class BlockDecoder {
  readonly #input: Uint8Array;
  readonly #output: Uint8Array;
  at = 0;
  /** Position after the block. */
  end: number;
  #filled = 0;

  constructor(input: Uint8Array, output: Uint8Array) {
    this.#input = input;
    this.#output = output;
    this.end = input.byteLength;
  }

  get hasMore(): boolean {
    return this.at < this.end;
  }

  byte(): number {
    const byte = this.#input[this.at++];
    if (byte === undefined || this.at > this.end) throw new Error('a compressed page is truncated');
    return byte;
  }

  /** Reads a little-endian number of `bytes` bytes. */
  number(bytes: number): number {
    let value = 0;
    for (let index = 0; index < bytes; index++) value += this.byte() * 2 ** (8 * index);
    return value;
  }

  literal(length: number): void {
    if (length > this.end - this.at) throw new Error('a compressed page is truncated');
    this.#requireRoom(length);
    this.#output.set(this.#input.subarray(this.at, this.at + length), this.#filled);
    this.at += length;
    this.#filled += length;
  }

  match(offset: number, length: number): void {
    if (offset === 0 || offset > this.#filled)
      throw new Error('a match in a compressed page refers to data before its start');
    this.#requireRoom(length);
    const end = this.#filled + length;
    for (; this.#filled < end; this.#filled++) this.#output[this.#filled] = this.#output[this.#filled - offset]!;
  }

  #requireRoom(length: number): void {
    if (this.#filled + length > this.#output.byteLength)
      throw new Error('a compressed page is longer than its header says');
  }

  result(): Uint8Array {
    return this.#output.subarray(0, this.#filled);
  }
}

const MATCH_MIN = 4;

export function decompressLz4(input: Uint8Array, output: Uint8Array): Uint8Array {
  const decoder = new BlockDecoder(input, output);
  decodeBlock(decoder);
  return decoder.result();
}

function decodeBlock(decoder: BlockDecoder): void {
  const length = (nibble: number): number => {
    let sum = nibble;
    for (let byte = nibble === 15 ? 255 : 0; byte === 255; sum += byte) byte = decoder.byte();
    return sum;
  };
  while (decoder.hasMore) {
    const token = decoder.byte();
    decoder.literal(length(token >> 4));
    // The last sequence has no match.
    if (decoder.hasMore) decoder.match(decoder.number(2), length(token & 15) + MATCH_MIN);
  }
}

const FRAME_MAGIC = 0x184d2204;
const FLAG = { dictionary: 0x01, contentChecksum: 0x04, contentSize: 0x08, blockChecksum: 0x10 } as const;
const STORED_BLOCK = 2 ** 31;

/** One frame. Its blocks may refer to earlier ones. Checksums are not verified, as in Arrow's own readers. */
export function decompressLz4Frame(input: Uint8Array, output: Uint8Array): Uint8Array {
  const decoder = new BlockDecoder(input, output);
  if (decoder.number(4) !== FRAME_MAGIC) throw new Error('a buffer is not an LZ4 frame');
  const flags = decoder.byte();
  if ((flags & FLAG.dictionary) !== 0) throw new Error('an LZ4 frame needs a dictionary');
  // Block size, content size and checksum of the header.
  for (let skip = (flags & FLAG.contentSize) === 0 ? 2 : 10; skip > 0; skip--) decoder.byte();
  for (let size = decoder.number(4); size !== 0; size = decoder.number(4)) {
    const bytes = size % STORED_BLOCK;
    if (bytes > input.byteLength - decoder.at) throw new Error('a compressed page is truncated');
    decoder.end = decoder.at + bytes;
    if (size >= STORED_BLOCK) decoder.literal(bytes);
    else decodeBlock(decoder);
    decoder.end = input.byteLength;
    if ((flags & FLAG.blockChecksum) !== 0) decoder.number(4);
  }
  return decoder.result();
}
