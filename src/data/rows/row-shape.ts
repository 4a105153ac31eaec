/**
 * RowShape: the types that some plain rows need. Each output has the columns of its own rows, and a reader joins those of all.
 *
 * Any two shapes have a common one, so no row fails because of another. Integers and fractions are float64, integers of both kinds
 * int64, and all other mixtures text. Outputs store numbers as float64, so that a Master always gets numbers; a reader of the result gets
 * int64 if all are whole, as from a JSON file. An Arrow type does not say all that is known of its values, so a field has the rest in its
 * metadata. shown-columns.ts turns that into what each format can have.
 *
 * Invariants: the common shape does not depend on how the rows are divided among outputs · the text of a number, a boolean or a string
 * in CSV and JSON does not depend on the other rows.
 */

import {
  Binary,
  Bool,
  type DataType,
  Decimal,
  Field,
  Float64,
  Int64,
  List,
  Schema,
  Struct,
  TimestampMillisecond,
  Utf8,
} from 'apache-arrow';
import { COLUMNS_MAX } from '../../base/limits.ts';
import { elementOf, kindOf, typeText } from '../arrow/column-type.ts';
import { INFERRED_KEY } from '../arrow/table-schema.ts';
import { computedField, fieldOf, floatsField, jsonField, withMarks } from '../text/as-written.ts';
import { isSpelled, type SpelledCell } from '../text/spelled-cell.ts';
import { DECIMAL_DIGITS_MAX } from '../text/text-cells.ts';
import { type Cell, type PackedRows, tooManyColumns } from './plain-rows.ts';
import { asItemType, hasFloats, ITEM_TYPE, type ItemType, isNumberList, type NumberListCell } from './typed-lists.ts';

/** A nested object with more keys is a dictionary of data. As columns, nearly all its cells would be null, so it is JSON text. */
const NESTED_KEYS_MAX = 256;

/**
 * `none` has had only nulls, `whole` only safe integers, and `fraction` no whole number. `number` may have both. `float` has whole floats
 * such as `2.0` and no integers, and `numerals` has both, which only their text tells apart. `mixed` has values of other kinds together,
 * such as numbers and strings. The first kind of each type is that of a column without metadata.
 */
const LEAVES = {
  text: new Utf8(),
  none: new Utf8(),
  mixed: new Utf8(),
  numerals: new Utf8(),
  day: new Utf8(),
  local: new Utf8(),
  instant: new Utf8(),
  decimal: new Utf8(),
  number: new Float64(),
  whole: new Float64(),
  fraction: new Float64(),
  float: new Float64(),
  bigint: new Int64(),
  bool: new Bool(),
  date: new TimestampMillisecond('UTC'),
  bytes: new Binary(),
} as const;

type Leaf = keyof typeof LEAVES;
const LEAF_TYPES = Object.entries(LEAVES).map(([leaf, type]) => [leaf as Leaf, typeText(type)] as const);

export type Kind = Leaf | 'list' | 'object';

/** Each kind of numbers, with what it may have: integers (1) and whole floats (2). */
const NUMBERS: ReadonlyMap<Kind, number> = new Map([
  ['fraction', 0],
  ['whole', 1],
  ['number', 1],
  ['float', 2],
  ['numerals', 3],
]);
const COMMON_NUMBERS = ['fraction', 'number', 'float', 'numerals'] as const;

/** In the metadata of a field: a leaf that its type does not tell, or `object` for objects without keys, which Parquet could not store. */
const KIND_KEY = 'polaris.kind';
/** In the metadata of a `decimal`: its precision, its scale and its bits, such as `38,2,128`. */
const DIGITS_KEY = 'polaris.digits';
const ELEMENT = 'item';

export class RowShape {
  #kind: Kind = 'none';
  /** The most digits that a decimal has behind its point. */
  #scale = 0;
  /** The type of the arrays that all these values were items of. It is undefined before the first value. */
  #itemType: ItemType | null | undefined;
  readonly #children = new Map<string, RowShape>();

  addRows({ keys, cells }: PackedRows): void {
    let at = 0;
    let columns: RowShape[] = [];
    for (let row = 0; row < keys.length; row++) {
      if (row === 0 || keys[row] !== keys[row - 1]) columns = keys[row]!.map((name) => this.#child(name));
      for (const column of columns) column.#add(cells[at++] ?? null);
    }
  }

  #add(value: Cell): void {
    if (value === null) return;
    const kind = this.#widen(kindOfCell(value));
    if (kind === 'list') {
      this.#child(ELEMENT).#addItems(value as readonly Cell[] | NumberListCell);
    } else if (kind === 'object') {
      for (const [name, item] of value as ReadonlyMap<string, Cell>) this.#child(name).#add(item);
      this.#bound();
    } else if (kind === 'decimal') {
      this.#scale = Math.max(this.#scale, (value as SpelledCell).text.split('.')[1]?.length ?? 0);
    }
  }

  #addItems(list: readonly Cell[] | NumberListCell): void {
    if (isNumberList(list)) {
      this.#widen(kindOfNumbers(list));
      this.#addItemType(list.dtype === 'float64' ? null : list.dtype);
      return;
    }
    for (const item of list) this.#add(item);
    if (list.some((item) => item !== null)) this.#addItemType(null);
  }

  /** Takes in the rows of another output. @throws PolarisError BAD_SCHEMA, before further outputs are read in vain */
  addFields(fields: readonly Field[]): void {
    this.#addFields(fields);
    if (this.#children.size >= COLUMNS_MAX) throw tooManyColumns();
  }

  /** Columns are in the order of their first appearance. @throws PolarisError BAD_SCHEMA */
  schema(use: 'output' | 'result' = 'output'): Schema {
    const columns = [...this.#children.values()];
    if (columns.length >= COLUMNS_MAX) throw tooManyColumns();
    if (this.count > COLUMNS_MAX) for (const column of columns) if (column.#children.size > 0) column.#widen('mixed');
    return use === 'result'
      ? new Schema(this.#fields(LEAVES.bigint))
      : new Schema(this.#fields(LEAVES.whole), new Map([[INFERRED_KEY, 'true']]));
  }

  /**
   * The columns of an output that is about to be stored. Nodes before protocol version 8 would read `numerals` as text, and leave the
   * quotes in a `mixed` column, so without `keepsKinds` these are plain numbers and plain text.
   */
  outputSchema(keepsKinds: boolean): Schema {
    const schema = this.schema();
    if (keepsKinds) return schema;
    this.#forgetKinds();
    return this.schema();
  }

  #forgetKinds(): void {
    if (this.#kind === 'numerals') this.#kind = 'number';
    if (this.#kind === 'mixed') this.#kind = 'text';
    for (const child of this.#children.values()) child.#forgetKinds();
  }

  /** Of itself and all that is nested in it. */
  get count(): number {
    return [...this.#children.values()].reduce((sum, child) => sum + child.count, 1);
  }

  #addFields(fields: readonly Field[]): void {
    for (const field of fields) this.#child(field.name).#addField(field);
  }

  #addField(field: Field): void {
    const kind = this.#widen(kindOfField(field));
    if (kindOfField(field) !== 'none') this.#addItemType(markedItemType(field));
    if (kind === 'decimal') this.#scale = Math.max(this.#scale, decimalOf(field).scale);
    if (kind === 'list' && kindOf(field.type) === 'list') this.#child(ELEMENT).#addField(elementOf(field.type));
    if (kind !== 'object' || kindOf(field.type) !== 'struct') return;
    this.#addFields(field.type.children);
    this.#bound();
  }

  #addItemType(type: ItemType | null): void {
    this.#itemType = this.#itemType === undefined || this.#itemType === type ? type : null;
  }

  #itemField(whole: DataType): Field {
    const field = this.#field(ELEMENT, whole);
    return this.#itemType ? withMarks(field, [ITEM_TYPE, this.#itemType]) : field;
  }

  #widen(other: Kind): Kind {
    if (other === this.#kind) return other;
    this.#kind = commonKind(this.#kind, other);
    if (this.#kind === 'mixed') this.#children.clear();
    return this.#kind;
  }

  #bound(): void {
    if (this.#children.size > NESTED_KEYS_MAX) this.#widen('mixed');
  }

  #child(name: string): RowShape {
    const known = this.#children.get(name);
    if (known !== undefined) return known;
    const child = new RowShape();
    this.#children.set(name, child);
    return child;
  }

  #fields(whole: DataType): Field[] {
    return Array.from(this.#children, ([name, child]) => child.#field(name, whole));
  }

  #field(name: string, whole: DataType): Field {
    const kind = this.#kind;
    const noted = (type: DataType) => withMarks(new Field(name, type), [KIND_KEY, kind]);
    if (kind === 'list') return new Field(name, new List(this.#child(ELEMENT).#itemField(whole)), true);
    if (kind === 'whole') return noted(whole);
    if (kind === 'decimal')
      return decimalField(leafField(name, 'text'), new Decimal(this.#scale, DECIMAL_DIGITS_MAX, 128));
    if (kind !== 'object') return leafField(name, kind);
    return this.#children.size === 0 ? noted(new Utf8()) : new Field(name, new Struct(this.#fields(whole)), true);
  }
}

/** The column of an output whose values have this kind, with the marks by which CSV and JSON spell them. */
export function leafField(name: string, kind: Exclude<Leaf, 'decimal'>): Field {
  switch (kind) {
    case 'text':
    case 'bigint':
    case 'bool':
    case 'date':
    case 'bytes':
      return new Field(name, LEAVES[kind], true);
    case 'mixed':
      return withMarks(jsonField(name), [KIND_KEY, kind]);
    case 'float':
      return withMarks(floatsField(name), [KIND_KEY, kind]);
    case 'number':
    case 'numerals':
      return withMarks(computedField(fieldOf(name, LEAVES[kind], true)), [KIND_KEY, kind]);
    default:
      return withMarks(new Field(name, LEAVES[kind]), [KIND_KEY, kind]);
  }
}

/** Marks a column of text whose values all fit this type. */
export function decimalField(field: Field, { precision, scale, bitWidth }: Decimal): Field {
  return withMarks(computedField(field), [KIND_KEY, 'decimal'], [DIGITS_KEY, `${precision},${scale},${bitWidth}`]);
}

/** The type that the values of a `decimal` fit. */
export function decimalOf({ metadata }: Field): Decimal {
  const [, precision = DECIMAL_DIGITS_MAX, scale = 0, bits = 128] =
    /^(\d\d?),(-?\d\d?),(128|256)$/.exec(metadata.get(DIGITS_KEY) ?? '') ?? [];
  return new Decimal(Number(scale), Number(precision), Number(bits));
}

/** The narrower type that all numbers of the field have, if they were items of arrays. */
export function markedItemType({ metadata }: Field): ItemType | null {
  return asItemType(metadata.get(ITEM_TYPE));
}

function commonKind(one: Kind, other: Kind): Kind {
  if (one === 'none' || other === 'none') return one === 'none' ? other : one;
  const [first, second] = [NUMBERS.get(one), NUMBERS.get(other)];
  if (first !== undefined && second !== undefined) return COMMON_NUMBERS[first | second]!;
  const isPair = (kind: Kind, beside: Kind) => (one === kind && other === beside) || (other === kind && one === beside);
  if (isPair('whole', 'bigint')) return 'bigint';
  if (isPair('date', 'instant')) return 'instant';
  return 'mixed';
}

function kindOfCell(value: NonNullable<Cell>): Kind {
  switch (typeof value) {
    case 'string':
      return 'text';
    case 'number':
      if (!Number.isInteger(value)) return 'fraction';
      return Number.isSafeInteger(value) && !Object.is(value, -0) ? 'whole' : 'number';
    case 'bigint':
      return BigInt.asIntN(64, value) === value ? 'bigint' : 'text';
    case 'boolean':
      return 'bool';
    default:
      if (value instanceof Map) return 'object';
      if (value instanceof Date) return 'date';
      if (isSpelled(value)) return value.kind === 'json' ? 'mixed' : value.kind;
      return value instanceof Uint8Array ? 'bytes' : 'list';
  }
}

/** The common kind of the items. */
function kindOfNumbers(list: NumberListCell): Kind {
  const { numbers, dtype } = list;
  if (dtype !== null && !hasFloats(list)) return 'whole';
  let at = 0;
  while (at < numbers.length && !Number.isInteger(numbers[at])) at++;
  if (at === numbers.length) return 'fraction';
  if (dtype !== null) return 'float';
  for (at = 0; at < numbers.length; at++) if (kindOfCell(numbers[at]!) !== 'whole') return 'number';
  return 'whole';
}

/** Job code may write any file, so the metadata counts only with its type. Types that no plain value has become text. */
export function kindOfField({ type, metadata }: Field): Kind {
  if (kindOf(type) === 'list') return 'list';
  if (kindOf(type) === 'struct') return 'object';
  const noted = metadata.get(KIND_KEY);
  if (kindOf(type) === 'utf8' && noted === 'object') return noted;
  if (kindOf(type) === 'int' && noted === 'whole') return noted;
  const text = typeText(type);
  const leaves = LEAF_TYPES.filter(([, known]) => known === text).map(([leaf]) => leaf);
  return leaves.find((leaf) => leaf === noted) ?? leaves[0] ?? 'text';
}
