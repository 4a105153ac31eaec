/**
 * Lists that were arrays of numpy. Outputs store their items as any other numbers, and Parquet and Arrow get their type again.
 */
import { floatCell } from '../text/spelled-cell.ts';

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

/** This is the name of a property of the list, which survives a spill to disk, and of a mark in the metadata of its items. */
export const ITEM_TYPE = 'polaris.dtype';

export function withItemType<List extends readonly unknown[]>(list: List, type: ItemType | null): List {
  return type === null ? list : Object.assign(list, { [ITEM_TYPE]: type });
}

/** Returns the value that `emit` takes for these bytes of an array. @param keepsKinds false for a backfill, whose database has its own types */
export function vectorOf(type: ItemType, bytes: Uint8Array, keepsKinds: boolean): unknown {
  // The copy is aligned.
  const numbers = new TYPED_ARRAYS[type](new Uint8Array(bytes).buffer);
  const areFloats = keepsKinds && type.startsWith('float');
  const items: unknown[] = [];
  for (const number of numbers) items.push(areFloats ? floatCell(number) : number);
  return withItemType(items, keepsKinds && type !== 'float64' ? type : null);
}

export function itemTypeOf(list: object): ItemType | null {
  return ITEM_TYPE in list ? asItemType(list[ITEM_TYPE]) : null;
}

export function asItemType(name: unknown): ItemType | null {
  return typeof name === 'string' && Object.hasOwn(TYPED_ARRAYS, name) ? (name as ItemType) : null;
}
