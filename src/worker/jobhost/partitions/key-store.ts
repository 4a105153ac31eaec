/**
 * KeyStore: the keys of one partition in memory, with a journal to undo changes, and the rows for its changelog.
 *
 * Values are kept as JSON text or numbers, so code sees exactly what another worker would restore.
 *
 * The changelog is compacted without a pause. When it has twice the size of the keys, each step also writes some keys
 * again that it did not change, as many bytes as it changed. Once all are written, the older rows are dropped.
 */
import { classOf } from '../../../base/collections/object-kinds.ts';
import { jsonLossIn } from '../../../base/text/json-loss.ts';
import type { Json, Point } from '../../../base/types.ts';
import { KIB, MIB } from '../../../base/units.ts';
import { COPIED_LENGTH_MAX } from '../../../data/arrow/column-values.ts';
import { type Change, DELETED } from '../../../data/keyed/changelog.ts';
import type { KeyedState } from '../../../jobtype/partition.ts';
import { movedKeyError, shownKey } from '../../../jobtype/partition-type.ts';
import { isWellFormed } from '../../../state/model/text.ts';

/** Maximum characters of a key, and of a value as JSON. It matches the limit on a row of a file. */
export const VALUE_LENGTH_MAX = 8 * MIB;
/** A changelog with less waste is not worth a compaction. */
const WASTE_BYTES_MIN = 64 * KIB;
/** Overhead of a changelog row: two offsets and the position. */
const ROW_BYTES = 16;
const NUMBER_BYTES = 8;

type Key = Change['key'];
type Stored = string | number;
type GivenKey = Parameters<KeyedState['get']>[0];

/** The value of a key before its first change since a savepoint, and after its last. */
interface Edit {
  readonly former: Stored | undefined;
  value: Stored | undefined;
}

interface Compaction {
  /** The keys that remain to be rewritten. */
  readonly keys: Key[];
  /** The changelog row at which the compaction began, and the size of the changelog before that row. */
  readonly from: number;
  readonly bytesBefore: number;
}

export class KeyStore implements KeyedState {
  readonly #isOwn: (key: string) => boolean;
  readonly #values = new Map<Key, Stored>();
  /** Restored keys that the current code assigns to another partition. */
  readonly #foreign = new Set<string>();
  /** The undo log: for each savepoint, the keys that changed before the next savepoint. */
  #journal: Map<Key, Edit>[] = [];
  /** Estimated sizes of the live keys as rows, of the changelog, and of its rows since the last call of `compact`. */
  #liveBytes = 0;
  #logBytes = 0;
  #newBytes = 0;
  #compaction: Compaction | null = null;

  /** @param isOwn whether a key belongs to this partition */
  constructor(isOwn: (key: string) => boolean) {
    this.#isOwn = isOwn;
  }

  // ---- For job code -----------------------------------------------------------------------------------------------

  get size(): number {
    return this.#values.size - (this.#values.has(null) ? 1 : 0);
  }

  get shared(): Json | undefined {
    return parsed(this.#values.get(null));
  }

  set shared(value: Json | undefined) {
    this.#change(null, this.#values.get(null), value === undefined ? undefined : stored(value));
  }

  get(key: GivenKey): Json | undefined {
    return parsed(this.#values.get(textOf(key)));
  }

  set(given: GivenKey, value: Json): void {
    const key = textOf(given);
    const former = this.#values.get(key);
    this.#change(former === undefined ? this.#admitted(key) : key, former, stored(value));
  }

  delete(given: GivenKey): boolean {
    const key = textOf(given);
    const former = this.#values.get(key);
    this.#change(key, former, undefined);
    return former !== undefined;
  }

  *entries(): IterableIterator<[key: string, value: Json]> {
    for (const key of [...this.#values.keys()].filter((one) => one !== null).sort()) {
      const value = this.get(key);
      if (value !== undefined) yield [key, value];
    }
  }

  // ---- For the partition host -------------------------------------------------------------------------------------

  savepoint(): number {
    return this.#journal.push(new Map()) - 1;
  }

  rollBack(savepoint: number): void {
    for (const edits of this.#journal.splice(savepoint).reverse()) {
      for (const [key, { former, value }] of edits) this.#put(key, value, former);
    }
  }

  /** Ends the last step: it stays if it was committed, and is undone otherwise. */
  settle(isCommitted: boolean): void {
    if (!isCommitted) {
      this.rollBack(0);
      this.#compaction = null;
    }
    this.#journal = [];
  }

  /** Applies committed rows of the changelog. */
  restore(changes: readonly Change[]): void {
    for (const { key, value } of changes) {
      this.#logBytes += bytesOf(key, value);
      this.#put(key, this.#values.get(key), value === DELETED ? undefined : value);
      if (key !== null && value === DELETED) this.#foreign.delete(key);
      else if (key !== null && this.isForeign(key)) this.#foreign.add(key);
    }
  }

  /**
   * Whether a key belongs to another partition. False for a key that `partitionOf` refuses, since no partition gets its
   * rows.
   */
  isForeign(key: string): boolean {
    try {
      return !this.#isOwn(key);
    } catch {
      return false;
    }
  }

  /** @throws Error if further rows of a restored key would go to another partition, and begin a second value there */
  requireOwnKeys(): void {
    const [key] = this.#foreign;
    if (key !== undefined) throw movedKeyError(key);
  }

  /** Rows of the changelog for the keys that changed since a savepoint. */
  changesSince(savepoint: number, position: Point): Change[] {
    // The values come from the journal, since each lookup among millions of keys misses the processor's cache.
    const last = new Map<Key, Edit>();
    for (const edits of this.#journal.slice(savepoint)) edits.forEach((edit, key) => void last.set(key, edit));
    const changes: Change[] = [];
    last.forEach(({ value }, key) => void changes.push(this.#logged(key, value ?? DELETED, position)));
    return changes;
  }

  /**
   * The rows that this step adds for a compaction. With the last ones, `from` is the row from which the changelog has
   * all keys.
   * @param end the end of the changelog, including the other rows of this step
   */
  compact(end: number, position: Point): { readonly changes: Change[]; readonly from: number | null } {
    if (this.#logBytes > 2 * this.#liveBytes + WASTE_BYTES_MIN) {
      this.#compaction ??= { keys: [...this.#values.keys()], from: end, bytesBefore: this.#logBytes };
    }
    const compaction = this.#compaction;
    const changes: Change[] = [];
    for (const limit = 2 * this.#newBytes; this.#newBytes < limit; ) {
      const key = compaction?.keys.pop();
      if (key === undefined) break;
      const value = this.#values.get(key);
      if (value !== undefined) changes.push(this.#logged(key, value, position));
    }
    this.#newBytes = 0;
    if (compaction === null || compaction.keys.length > 0) return { changes, from: null };
    this.#compaction = null;
    this.#logBytes -= compaction.bytesBefore;
    return { changes, from: compaction.from };
  }

  #logged(key: Key, value: Stored, position: Point): Change {
    this.#logBytes += bytesOf(key, value);
    this.#newBytes += bytesOf(key, value);
    return { key, value: String(value), position };
  }

  /** Validates a new key and returns a copy, since a substring would keep its whole parent string in memory. */
  #admitted(key: string): string {
    if (key.length > VALUE_LENGTH_MAX) throw new Error(`a key may have ${VALUE_LENGTH_MAX} characters`);
    const copy = key.length <= COPIED_LENGTH_MAX ? key : Buffer.from(key).toString();
    if (!isWellFormed(key)) throw new Error(`the key ${shownKey(key)} is not well-formed Unicode`);
    if (!this.#isOwn(copy)) throw new Error(`the key ${shownKey(key)} belongs to another partition`);
    return copy;
  }

  #change(key: Key, former: Stored | undefined, value: Stored | undefined): void {
    const edits = this.#journal.at(-1);
    if (edits === undefined) throw new Error('the state can be changed only within apply()');
    if (value === former) return;
    const edit = edits.get(key);
    if (edit === undefined) edits.set(key, { former, value });
    else edit.value = value;
    this.#put(key, former, value);
  }

  #put(key: Key, former: Stored | undefined, value: Stored | undefined): void {
    if (value === undefined) this.#values.delete(key);
    else this.#values.set(key, value);
    this.#liveBytes += bytesOf(key, value) - bytesOf(key, former);
  }
}

function textOf(key: unknown): string {
  if (typeof key === 'string') return key;
  if (typeof key === 'number' || typeof key === 'bigint' || typeof key === 'boolean') return String(key);
  throw new Error(`a key must be text or a number, not ${key === null ? 'null' : typeof key}`);
}

function parsed(value: Stored | undefined): Json | undefined {
  return typeof value === 'string' ? JSON.parse(value) : value;
}

function stored(value: unknown): Stored {
  // -0 becomes 0, as in JSON.
  if (typeof value === 'number' && Number.isFinite(value)) return value + 0;
  const loss = isFlatJson(value) ? null : jsonLossIn(value, 'value', { converts: isConverted, keepsSurrogates: true });
  if (loss !== null) throw new Error(`a value of the state must be JSON: ${loss}`);
  const text: string | undefined = JSON.stringify(value);
  if (text === undefined) throw new Error('a value of the state must be JSON; delete() removes a key');
  if (text.length > VALUE_LENGTH_MAX)
    throw new Error(`a value of the state may have ${VALUE_LENGTH_MAX} characters as JSON`);
  return text;
}

/** Whether a value is a scalar, or a list or plain object of scalars. Such a value needs no slower check. */
function isFlatJson(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return isJsonScalar(value);
  if ('toJSON' in value) return false;
  if (Array.isArray(value)) return value.every(isJsonScalar) && !value.includes(undefined);
  return Object.getPrototypeOf(value) === Object.prototype && Object.values(value).every(isJsonScalar);
}

function isJsonScalar(value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'boolean' || value === null || Number.isFinite(value);
}

/** The rows and lists of apache-arrow are stored as their JSON. A Date or a Buffer would come back as another value. */
function isConverted(value: object): boolean {
  return classOf(value) !== 'Date' && !ArrayBuffer.isView(value);
}

function bytesOf(key: Key, value: Stored | undefined): number {
  if (value === undefined) return 0;
  return ROW_BYTES + (key?.length ?? 0) + (typeof value === 'string' ? value.length : NUMBER_BYTES);
}
