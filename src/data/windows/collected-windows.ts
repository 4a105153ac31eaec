/**
 * CollectedWindows: windows over the outputs of a job, with a state that a Master can save and restore.
 *
 * Tasks emit either rows or encoded partials of their rows. An encoded batch has one row per part, with the name of the
 * part and its content as bytes, so it can be decoded without further information. The state of the Master is encoded
 * in the same way: columns, open windows, emitted windows and late rows, each split into pieces of limited size.
 *
 * A window that is emitted again with late rows replaces its earlier result. Rows that are too late are never replaced:
 * with the policy `fire` each is a window of its own, and with `side` they follow the windows in the result.
 *
 * Invariant: over a fixed input, the result lacks only the late rows that the user's `late: 'drop'` has asked to drop.
 */

import {
  Binary,
  Field,
  type RecordBatch,
  RecordBatchReader,
  RecordBatchStreamWriter,
  Schema,
  Utf8,
} from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import type { DroppedRows } from '../../base/tables/dropped-rows.ts';
import { WINDOW_BYTES_COLUMN } from '../../base/tables/window-column.ts';
import { cutBatch } from '../arrow/batch-cutter.ts';
import { emptyBatch } from '../arrow/column-builder.ts';
import { plainBatch } from '../arrow/plain-columns.ts';
import { batchOfValues } from '../arrow/value-batch.ts';
import { hasValue } from '../arrow/valued-columns.ts';
import { typedBatch } from '../rows/shown-columns.ts';
import { concatenate, lateRowsSchema, withLateRows } from './late-rows.ts';
import { buildBatch, type Cell, check, rowsOf } from './window-columns.ts';
import type { EngineSpec } from './window-plan.ts';
import type { WindowsSpec } from './window-spec.ts';
import { createPartialWindows, createWindows, restoreWindows, type Windows } from './windows.ts';

const PART = 'polaris_part';
const PARTS_SCHEMA = new Schema([
  new Field(PART, new Utf8(), true),
  new Field(WINDOW_BYTES_COLUMN, new Binary(), true),
]);

/** Names in saved states; they cannot change. */
type Part = 'columns' | 'partial' | 'whole' | 'open' | 'told' | 'aside' | 'untyped';

/** Maximum rows buffered while a column has had only nulls. Each new batch copies the buffer. */
const UNTYPED_ROWS_MAX = 4_096;

/**
 * Encodes the partial windows of some rows. They are merged when the rows in front of them are known.
 *
 * A task does not know whether its job drops late rows. So a partial that has dropped some follows a `whole` one, which
 * has all rows.
 */
export function encodePartial(spec: WindowsSpec, rows: RecordBatch): RecordBatch {
  const partialOf = (keepsOpen: boolean): Windows => {
    const windows = createPartialWindows({ ...spec, keepsOpen }, rows.schema);
    windows.add(rows);
    return windows;
  };
  const partial = partialOf(false);
  const needsWhole = spec.late === undefined && partial.counts.late > 0;
  return encodeParts([
    ['columns', emptyBatch(rows.schema)],
    ...(needsWhole ? [['whole', partialOf(true).save()] as const] : []),
    ['partial', partial.save()],
  ]);
}

export class CollectedWindows {
  readonly #spec: EngineSpec;
  readonly #readsStream: boolean;
  /** Null before the first batch, because the columns are unknown. */
  #open: { readonly schema: Schema; readonly windows: Windows } | null = null;
  #emitted: RecordBatch[] = [];
  /** With the policy `side`: the rows that were too late, in their order. */
  #lateRows: RecordBatch[] = [];
  /** The first rows, while the type of a column is unknown because it has had only nulls. */
  #untyped: RecordBatch | null = null;

  constructor(spec: WindowsSpec, readsStream = false) {
    this.#spec = { ...spec, keepsOpen: !readsStream && spec.late === undefined };
    this.#readsStream = readsStream;
  }

  /** Adds the next rows or encoded partial. @throws PolarisError as `Windows.add` and `Windows.merge`. */
  add(collected: RecordBatch): void {
    // Windows read the buffers, so they need the text of objects that are stored as JSON (json-objects.ts).
    const batch = typedBatch(plainBatch(collected));
    const rows = this.#untyped === null ? batch : concatenate(batch.schema, [this.#untyped, batch]);
    this.#untyped = this.#open === null && this.#lacksType(rows) ? rows : null;
    if (this.#untyped === null) this.#add(rows);
  }

  #lacksType(rows: RecordBatch): boolean {
    const { time, keys = [], aggregates } = this.#spec;
    const names = [time, ...keys, ...aggregates.flatMap(({ column }) => column ?? [])];
    if (rows.getChild(PART) !== null || rows.numRows === 0 || rows.numRows >= UNTYPED_ROWS_MAX) return false;
    return names.some((name) => !rows.getChild(name)?.data.some(hasValue));
  }

  #add(batch: RecordBatch): void {
    const parts = decodeParts(batch);
    const windows = this.#windowsFor((parts === null ? batch : partOf(parts, 'columns')).schema);
    if (parts === null) windows.add(batch);
    else for (const partial of this.#partialsIn(parts)) windows.merge(partial);
    this.#requireAllRows();
    this.#collectEmitted(windows.advance());
    this.#lateRows.push(...windows.late());
  }

  #partialsIn(parts: readonly [Part, RecordBatch][]): RecordBatch[] {
    return parts.flatMap(([part, piece], at) => {
      if (part !== 'partial') return [];
      const before = parts[at - 1];
      return [this.#spec.keepsOpen && before?.[0] === 'whole' ? before[1] : piece];
    });
  }

  /** A job over a stream only counts its losses, since it could never get past a row that it refuses. */
  #requireAllRows(): void {
    if (this.#readsStream) return;
    const { late, untimed } = this.dropped;
    check(
      untimed === 0,
      `a row has no valid time in the column "${this.#spec.time}", so it belongs to no window; do not emit such rows, or keep them with late: 'side'`,
    );
    if (late === 0 || !this.#spec.keepsOpen) return;
    throw new PolarisError(
      'TOO_MANY_WINDOWS',
      "a row came after its window had to close, since only so many can stay open; sort the rows by time, use fewer keys, or set late to 'side' or 'drop'",
    );
  }

  /** The rows that the result lacks. The policy `side` keeps all rows, and `fire` keeps the late ones. */
  get dropped(): DroppedRows {
    const { late: policy = 'drop', window } = this.#spec;
    if (this.#open === null || policy === 'side') return { late: 0, untimed: 0 };
    const { late, untimed } = this.#open.windows.counts;
    if (policy === 'fire') return { late: 0, untimed };
    return { late, untimed, ...(window.type !== 'session' && window.slideMs < window.sizeMs && { isPerWindow: true }) };
  }

  /** The state as batches for `restore`; none before the first batch. */
  state(): RecordBatch[] {
    if (this.#untyped !== null)
      return Array.from(cutBatch(this.#untyped), (piece) => encodeParts([['untyped', piece]]));
    if (this.#open === null) return [];
    const { schema, windows } = this.#open;
    this.#emitted = this.#latestWindows(windows.schema);
    if (this.#lateRows.length > 0) this.#lateRows = [concatenate(schema, this.#lateRows)];
    const whole: readonly [Part, readonly RecordBatch[]][] = [
      ['columns', [emptyBatch(schema)]],
      ['open', [windows.save()]],
      ['told', this.#emitted],
      ['aside', this.#lateRows],
    ];
    return whole.flatMap(([part, batches]) =>
      batches.flatMap((batch) => Array.from(cutBatch(batch), (piece) => encodeParts([[part, piece]]))),
    );
  }

  restore(batches: readonly RecordBatch[]): void {
    if (batches.length === 0) return;
    const parts = batches.flatMap((batch) => {
      const found = decodeParts(batch);
      check(found !== null, 'the saved state is not a state of windows');
      return found;
    });
    for (const rows of piecesOf(parts, 'untyped')) this.add(rows);
    // A stored state may also have windows of the same rows, with guessed types. They are ignored.
    if (parts[0]?.[0] === 'untyped') return;
    const { schema } = partOf(parts, 'columns');
    this.#open = { schema, windows: restoreWindows(this.#spec, schema, ...piecesOf(parts, 'open')) };
    this.#emitted = piecesOf(parts, 'told');
    this.#lateRows = piecesOf(parts, 'aside');
  }

  /** The latest result of every window; none without any batch. Nothing can be added afterwards. */
  finish(): RecordBatch[] {
    if (this.#untyped !== null) this.#add(this.#untyped);
    if (this.#open === null) return [];
    this.#requireAllRows();
    const { schema, windows } = this.#open;
    this.#collectEmitted(windows.close());
    const [latest] = this.#latestWindows(windows.schema);
    const result = latest ?? emptyBatch(windows.schema);
    return this.#spec.late === 'side' ? withLateRows(result, concatenate(schema, this.#lateRows)) : [result];
  }

  #windowsFor(schema: Schema): Windows {
    if (this.#open !== null) return this.#open.windows;
    const windows = createWindows(this.#spec, schema);
    // Checks the column names of the result now, instead of at the end.
    if (this.#spec.late === 'side') lateRowsSchema(windows.schema, schema);
    this.#open = { schema, windows };
    return windows;
  }

  #collectEmitted(batch: RecordBatch): void {
    if (batch.numRows > 0) this.#emitted.push(batch);
  }

  /** One batch with the latest result of each window, ordered by their first results. */
  #latestWindows(schema: Schema): RecordBatch[] {
    if (this.#emitted.length === 0) return [];
    const at = (name: string) => schema.names.indexOf(name);
    const keyColumns = ['window_start', 'window_end', ...(this.#spec.keys ?? [])].map(at);
    const alone = at('alone');
    const latest = new Map<string, Cell[]>();
    for (const batch of this.#emitted) {
      for (const cells of rowsOf(batch)) {
        const isAlone = alone >= 0 && cells[alone] === true;
        latest.set(
          isAlone ? `alone ${latest.size}` : JSON.stringify(keyColumns.map((column) => cellText(cells[column]))),
          cells,
        );
      }
    }
    return [buildBatch(schema, [...latest.values()])];
  }
}

/** Includes the type, so that the text "1" and the number 1 differ. JSON cannot represent bigints. */
function cellText(cell: Cell | undefined): string | null {
  return cell === null || cell === undefined ? null : `${typeof cell} ${cell}`;
}

function encodeParts(parts: readonly (readonly [Part, RecordBatch])[]): RecordBatch {
  const names = parts.map(([part]) => part);
  const contents = parts.map(([, batch]) => RecordBatchStreamWriter.writeAll([batch]).toUint8Array(true));
  return batchOfValues(PARTS_SCHEMA, [names, contents]);
}

/** Null for a batch that is not encoded. */
function decodeParts(batch: RecordBatch): [Part, RecordBatch][] | null {
  const [names, bytes] = [batch.getChild(PART), batch.getChild(WINDOW_BYTES_COLUMN)];
  if (names === null || bytes === null || batch.schema.fields.length !== 2) return null;
  return Array.from({ length: batch.numRows }, (_, row) => {
    const reader = RecordBatchReader.from(bytes.get(row) as Uint8Array).open();
    const [found] = reader;
    return [names.get(row) as Part, found ?? emptyBatch(reader.schema)];
  });
}

function partOf(parts: readonly [Part, RecordBatch][], wanted: Part): RecordBatch {
  const [found] = piecesOf(parts, wanted);
  check(found !== undefined, `the part "${wanted}" of a packed batch is missing`);
  return found;
}

function piecesOf(parts: readonly [Part, RecordBatch][], wanted: Part): RecordBatch[] {
  return parts.flatMap(([part, piece]) => (part === wanted ? [piece] : []));
}
