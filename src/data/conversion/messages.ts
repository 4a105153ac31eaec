/**
 * What a node and its conversion thread tell each other.
 */
import type { MessagePort } from 'node:worker_threads';
import type { ErrorCode } from '../../base/errors.ts';
import type { CopyFile } from '../blobs/files/copy-reader.ts';
import type { AppendedBody, AppendNotes, ConvertedTable, Upload } from './read-body.ts';

/**
 * A read task and an append task receive the pieces of a body. A write task receives each batch as a separate Arrow
 * stream, since the columns may change. So does a sections task, which writes them when their section ends.
 */
export type Task =
  | { readonly kind: 'read'; readonly upload: Upload }
  | { readonly kind: 'append'; readonly upload: AppendedBody }
  | { readonly kind: 'write' | 'sections'; readonly mediaType: string };

export type ReadTask = Extract<Task, { readonly upload: unknown }>;

/** The rows `[from, to)` of a copy on this node's disk. */
export interface CopyRows {
  readonly copy: CopyFile;
  readonly from: number;
  readonly to: number;
  /** An Arrow stream without rows, whose columns these rows get. Null if they keep their own. */
  readonly columns: Uint8Array | null;
}

/** A part of a text. Without `rows`, it consists of the batches that were sent since the last section. */
export interface SectionOrder {
  readonly kind: 'section';
  readonly isFirst: boolean;
  readonly rows: CopyRows | null;
}

/** A task and its private port, which keeps its messages from reaching the next task. */
export interface Order {
  readonly task: Task;
  readonly port: MessagePort;
}

export type Piece = { readonly kind: 'piece'; readonly piece: Uint8Array };

export type ToThread = Piece | SectionOrder | { readonly kind: 'end' };

/**
 * A read task sends one Arrow file, and an append task one Arrow stream as its file. If the inferred types prove wrong,
 * the task drops that file and sends a second one.
 */
export type FromThread =
  | Piece
  | { readonly kind: 'file-begun' | 'file-ended' | 'file-dropped' | 'written' }
  | { readonly kind: 'section-written' | 'section-failed' }
  | { readonly kind: 'progress'; readonly rows: number }
  | { readonly kind: 'read'; readonly table: ConvertedTable | AppendNotes }
  | { readonly kind: 'refused'; readonly code: ErrorCode; readonly detail: string };
