/**
 * The type that a column of a result has in a format with types. Outputs keep some values as text, for their spelling
 * (row-shape.ts).
 */
import {
  type DataType,
  DateDay,
  Field,
  Float32,
  Float64,
  Int8,
  Int16,
  Int32,
  List,
  Struct,
  TimestampMicrosecond,
  Uint8,
  Uint16,
  Uint32,
} from 'apache-arrow';
import { kindOf } from '../arrow/column-type.ts';
import { withMarks } from '../text/as-written.ts';
import { decimalOf, kindOfField, leafField, markedItemType } from './row-shape.ts';

const ITEM_TYPES = {
  ...{ float32: Float32, float64: Float64, int8: Int8, int16: Int16, int32: Int32 },
  ...{ uint8: Uint8, uint16: Uint16, uint32: Uint32 },
};

/** Returns the field with its logical type, or the same object if it is already stored with that type. */
export function typedField(field: Field): Field {
  return retyped(field, typeOf(field, typedField));
}

/** Like `typedField`, but a mixed column keeps its marks, and mixed items of a list stay as they are stored. */
export function markedField(field: Field): Field {
  if (isMixedList(field)) return field;
  return isMixed(field) ? withMarks(field) : retyped(field, typeOf(field, markedField));
}

/** Like `typedField`, but mixed items of a list stay as they are stored. */
export function mixedListField(field: Field): Field {
  return isMixedList(field) ? field : retyped(field, typeOf(field, mixedListField));
}

/** Like `typedField`, but all mixed values stay as they are stored, and empty objects are marked as JSON. */
export function mixedValuesField(field: Field): Field {
  if (isMixed(field)) return field;
  if (kindOf(field.type) === 'utf8' && kindOfField(field) === 'object') return leafField(field.name, 'mixed');
  return retyped(field, typeOf(field, mixedValuesField));
}

/** Returns true if the column, or one within it, has lists such as `[word, count]`. */
export function hasMixedList(field: Field): boolean {
  return isMixedList(field) || (field.type.children ?? []).some(hasMixedList);
}

function isMixedList({ type }: Field): boolean {
  return kindOf(type) === 'list' && isMixed(type.children[0]);
}

export function isMixed(field: Field): boolean {
  return field.metadata.size > 0 && kindOf(field.type) === 'utf8' && kindOfField(field) === 'mixed';
}

function retyped(field: Field, type: DataType | null): Field {
  if (type === null) return field;
  // The mark of typed arrays is that of the list, and holds for any type of its items.
  return new Field(field.name, type, field.nullable, kindOf(type) === 'list' ? field.metadata : null);
}

function typeOf(field: Field, childField: (field: Field) => Field): DataType | null {
  const { type } = field;
  if (kindOf(type) === 'list' || kindOf(type) === 'struct') {
    const stored: readonly Field[] = type.children;
    const typed = stored.map(childField);
    if (typed.every((one, at) => one === stored[at])) return null;
    return kindOf(type) === 'list' ? new List(typed[0]!) : new Struct(typed);
  }
  const itemType = markedItemType(field);
  if (itemType !== null) return new ITEM_TYPES[itemType]();
  if (kindOf(type) !== 'utf8' || field.metadata.size === 0) return null;
  switch (kindOfField(field)) {
    case 'mixed':
      return type;
    case 'numerals':
      return new Float64();
    case 'day':
      return new DateDay();
    case 'local':
      return new TimestampMicrosecond();
    case 'instant':
      return new TimestampMicrosecond('UTC');
    case 'decimal':
      return decimalOf(field);
    default:
      return null;
  }
}
