/**
 * RowGroups: plain rows that wait until their columns are known, which is only with the last one. They are held in
 * groups of about one batch. Beyond HELD_BYTES_MAX, the groups are spilled to an unlinked file. Only this thread reads
 * that file, so it is no stored format, and can have V8's encoding, which is native code.
 */
import { closeSync, readSync, unlinkSync } from 'node:fs';
import { deserialize, serialize } from 'node:v8';
import { assert, must } from '../../../../base/assert.ts';
import { BATCH_BYTES_TARGET, OUTPUT_SEAL_BYTES } from '../../../../base/limits.ts';
import type { FlatRows } from '../../../../data/rows/plain-rows.ts';
import { createSpooled, writeAt } from './spool-file.ts';

/** An ordinary output is sealed before it has this size, so it is never spilled. */
export const HELD_BYTES_MAX = 2 * OUTPUT_SEAL_BYTES;

/** Consecutive rows, in memory or spilled. */
interface Group {
  content: FlatRows | { readonly at: number; readonly length: number };
  bytes: number;
}

type HeldGroup = Group & { readonly content: FlatRows };

function isHeld(group: Group): group is HeldGroup {
  return 'cells' in group.content;
}

/** Is called before `bytes` are appended to the file, which then has `totalBytes`. It may throw to refuse them. */
type BeforeSpill = (bytes: number, totalBytes: number) => void;

export class RowGroups {
  readonly #path: string | null;
  readonly #beforeSpill: BeforeSpill | undefined;
  readonly #groups: Group[] = [];
  #bytes = 0;
  #heldBytes = 0;
  #spill: { readonly file: number; length: number } | null = null;

  /** @param path is used only for a moment, and must be free during `add`. With null, all rows stay in memory */
  constructor(path: string | null, beforeSpill?: BeforeSpill) {
    this.#path = path;
    this.#beforeSpill = beforeSpill;
  }

  /** Estimated size of the rows. */
  get bytes(): number {
    return this.#bytes;
  }

  /** If it throws, nothing was added. @throws errors of the disk */
  add({ keys, cells, sizes }: FlatRows): void {
    if (this.#heldBytes > HELD_BYTES_MAX && this.#path !== null) this.#spillAll(this.#path);
    for (let row = 0, at = 0; row < keys.length; row++) {
      const group = this.#openGroup();
      const { content } = group;
      const size = sizes[row]!;
      for (const end = at + keys[row]!.length; at < end; at++) content.cells.push(cells[at] ?? null);
      content.keys.push(keys[row]!);
      content.sizes.push(size);
      group.bytes += size;
      this.#bytes += size;
      this.#heldBytes += size;
    }
  }

  dropLast(rowCount: number): void {
    for (let excess = rowCount; excess > 0; ) {
      const group = must(this.#groups.pop(), 'the rows to drop exist');
      const content = this.#contentOf(group);
      const count = Math.min(excess, content.keys.length);
      const droppedBytes = content.sizes.splice(-count).reduce((sum, size) => sum + size, 0);
      for (const { length } of content.keys.splice(-count)) content.cells.length -= length;
      const bytes = group.bytes - droppedBytes;
      if (content.keys.length > 0) this.#groups.push({ content, bytes });
      this.#bytes -= droppedBytes;
      this.#heldBytes += isHeld(group) ? -droppedBytes : bytes;
      excess -= count;
    }
  }

  /** Yields the rows in order. It can be called several times. */
  *read(): Generator<FlatRows> {
    for (const group of this.#groups) yield this.#contentOf(group);
  }

  discard(): void {
    if (this.#spill !== null) closeSync(this.#spill.file);
    this.#spill = null;
  }

  /** The group for the next row. */
  #openGroup(): HeldGroup {
    const last = this.#groups[this.#groups.length - 1];
    if (last !== undefined && last.bytes < BATCH_BYTES_TARGET && isHeld(last)) return last;
    const group = { content: { keys: [], cells: [], sizes: [] }, bytes: 0 };
    this.#groups.push(group);
    return group;
  }

  #spillAll(path: string): void {
    if (this.#spill === null) {
      this.#spill = { file: createSpooled(path), length: 0 };
      unlinkSync(path);
    }
    const spill = this.#spill;
    for (const group of this.#groups.filter(({ content }) => 'cells' in content)) {
      const bytes = serialize(group.content);
      this.#beforeSpill?.(bytes.length, spill.length + bytes.length);
      writeAt(spill.file, bytes, spill.length);
      group.content = { at: spill.length, length: bytes.length };
      spill.length += bytes.length;
      this.#heldBytes -= group.bytes;
    }
  }

  #contentOf({ content }: Group): FlatRows {
    if ('cells' in content) return content;
    const bytes = Buffer.allocUnsafeSlow(content.length);
    const read = this.#spill && readSync(this.#spill.file, bytes, 0, content.length, content.at);
    assert(read === content.length, 'spilled rows can be read');
    return deserialize(bytes);
  }
}
