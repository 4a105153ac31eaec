/**
 * Lists of numbers that stay one buffer from `emit` to their column: arrays of numpy, typed arrays, and long plain
 * lists.
 *
 * Outputs store the items like other numbers. A mark restores the dtype of a numpy array in Parquet and Arrow.
 */
import { classOf } from '../../base/collections/object-kinds.ts';
import { floatCell, type Spelled } from '../text/spelled-cell.ts';

export const TYPED_ARRAYS = {
  float32: Float32Array,
  float64: Float64Array,
  int8: Int8Array,
  int16: Int16Array,
  int32: Int32Array,
  uint8: Uint8Array,
  uint16: Uint16Array,
  uint32: Uint32Array,
} as const;

export type ItemType = keyof typeof TYPED_ARRAYS;
type NumberArray = InstanceType<(typeof TYPED_ARRAYS)[ItemType]>;

/** Metadata key for the dtype of a list's items. */
export const ITEM_TYPE = 'polaris.dtype';

/** Metadata key for a list whose values were all typed arrays of one kind, which the next job gets again. */
export const VIEW_TYPE = 'polaris.view';

/** Rows that were spilled to disk come back without their class, so readers use `isNumberList`. */
export type NumberListCell = Omit<NumberList, 'toJSON'>;

export class NumberList {
  /** The array is never empty, and never modified. */
  readonly numbers: NumberArray;
  /** The numpy dtype. Null for numbers from JavaScript, which does not distinguish `2.0` from `2`. */
  readonly dtype: ItemType | null;
  /** The kind of typed array that JavaScript has given; null for any other list. */
  readonly view: ItemType | null;

  constructor(numbers: NumberArray, dtype: ItemType | null, view: ItemType | null = null) {
    this.numbers = numbers;
    this.dtype = dtype;
    this.view = view;
  }

  toJSON(): number[] {
    return Array.from(this.numbers);
  }
}

export function isNumberList(cell: unknown): cell is NumberListCell {
  return typeof cell === 'object' && cell !== null && 'numbers' in cell;
}

/**
 * Returns the value that `emit` takes for these bytes of an array.
 * @param keepsKinds false for a backfill, whose database has its own types
 */
export function vectorOf(type: ItemType, bytes: Uint8Array, keepsKinds: boolean): unknown {
  // Copy the bytes, since a typed array needs aligned memory.
  const numbers = new TYPED_ARRAYS[type](new Uint8Array(bytes).buffer);
  return keepsKinds && numbers.length > 0 ? new NumberList(numbers, type) : Array.from(numbers);
}

/** Shorter lists get no typed array, since copying them is faster than allocating a buffer. */
const TYPED_LENGTH_MIN = 32;

/** Copies an array or a typed array. Returns null for a short array, or if it has anything but numbers. */
export function typedList(items: ArrayLike<unknown>): NumberList | null {
  if (typeof items[0] !== 'number') return null;
  if (ArrayBuffer.isView(items))
    return new NumberList(new Float64Array(items as ArrayLike<number>), null, viewTypeOf(items));
  if (items.length < TYPED_LENGTH_MIN) return null;
  const numbers = new Float64Array(items.length);
  for (let at = 0; at < numbers.length; at++) {
    const item = items[at];
    if (typeof item !== 'number') return null;
    numbers[at] = item;
  }
  return new NumberList(numbers, null);
}

export function viewTypeOf(view: ArrayBufferView): ItemType | null {
  return asItemType(classOf(view).replace('Array', '').toLowerCase());
}

/** Decodes the list into one cell for each number. */
export function itemsOf(list: NumberListCell): (Spelled | number)[] {
  const items = Array.from(list.numbers);
  return hasFloats(list) ? items.map(floatCell) : items;
}

/** Whether a whole number of the list is a float such as `2.0`. */
export function hasFloats({ dtype }: NumberListCell): boolean {
  return dtype === 'float32' || dtype === 'float64';
}

export function asItemType(name: unknown): ItemType | null {
  return typeof name === 'string' && Object.hasOwn(TYPED_ARRAYS, name) ? (name as ItemType) : null;
}
