/**
 * What a node and its conversion thread tell each other.
 */
import type { MessagePort } from 'node:worker_threads';
import type { ErrorCode } from '../../base/errors.ts';
import type { FormatName } from '../formats.ts';
import type { ConvertedTable, Upload } from './read-body.ts';

/** A task to read gets the pieces of a body. A task to write gets each batch as an Arrow stream, since the columns may change. */
export type Task =
  | { readonly kind: 'read'; readonly upload: Upload }
  | { readonly kind: 'write'; readonly format: FormatName };

/** Each task has a port of its own, so no message of it can reach the next task. */
export interface Order {
  readonly task: Task;
  readonly port: MessagePort;
}

export type Piece = { readonly kind: 'piece'; readonly piece: Uint8Array };

export type ToThread = Piece | { readonly kind: 'end' };

/** A table that is read gives one file, or a second one after the first was dropped because of its types. */
export type FromThread =
  | Piece
  | { readonly kind: 'file-begun' | 'file-ended' | 'file-dropped' | 'written' }
  | { readonly kind: 'progress'; readonly rows: number }
  | { readonly kind: 'read'; readonly table: ConvertedTable }
  | { readonly kind: 'refused'; readonly code: ErrorCode; readonly detail: string };
