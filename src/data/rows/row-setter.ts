/**
 * Copies the objects of job code into columns, with code that is generated for their keys and types.
 *
 * Invariant: the code stores what `ScalarColumn.set` would, and leaves all but numbers and short ASCII strings to it.
 */
import { compiled, INLINED_COLUMNS_MAX, keyLiteral } from '../arrow/generated-code.ts';
import { LOOP_LENGTH_MAX, MISFIT, type ScalarColumn } from './scalar-column.ts';

/** Sets the row at an index. Returns the bytes of its texts, or MISFIT unless it is a plain object that fits. */
export type SetRow = (row: object, index: number) => number;

/** @param columns one for each key, in the order that the rows must have */
export function rowSetter(keys: readonly string[], columns: readonly ScalarColumn[]): SetRow {
  const types = columns.map(({ type }) => type);
  const make =
    keys.length > INLINED_COLUMNS_MAX
      ? null
      : compiled<unknown, SetRow>(`set ${types} ${JSON.stringify(keys)}`, () => bodyOf(keys, types));
  return make?.([keys, columns, Object.prototype]) ?? ((row, index) => setEach(row, index, keys, columns));
}

function setEach(row: object, index: number, keys: readonly string[], columns: readonly ScalarColumn[]): number {
  const fields = row as Record<string, unknown>;
  if (typeof fields.toJSON === 'function' || Object.getPrototypeOf(row) !== Object.prototype) return MISFIT;
  let size = 0;
  let at = 0;
  for (const key in row) {
    const bytes = key === keys[at] ? columns[at++]!.set(index, fields[key]) : MISFIT;
    if (bytes === MISFIT) return MISFIT;
    size += bytes;
  }
  return at === keys.length ? size : MISFIT;
}

function bodyOf(keys: readonly string[], types: readonly ScalarColumn['type'][]): string {
  const cells = keys.map((key, at) => `value = row[${keyLiteral(key)}]; ${cellCode(types[at]!, `column${at}`)}`);
  // After a field is read, V8 knows the prototype without a call.
  return `const [keys, [${keys.map((_, at) => `column${at}`)}], prototype] = given;
    return (row, index) => {
      if (typeof row.toJSON === 'function' || Object.getPrototypeOf(row) !== prototype) return ${MISFIT};
      let count = 0;
      for (const key in row) if (key !== keys[count++]) return ${MISFIT};
      if (count !== ${keys.length}) return ${MISFIT};
      let size = 0, value;
      ${cells.join('\n')}
      return size;
    };`;
}

function cellCode(type: ScalarColumn['type'], column: string): string {
  const set = `{ const bytes = ${column}.set(index, value); if (bytes === ${MISFIT}) return bytes; size += bytes; }`;
  if (type === 'number')
    return `if (typeof value === 'number') { ${column}.numbers[index] = value; ${column}.isNull[index] = 0; } else ${set}`;
  if (type !== 'string') return set;
  return `{
    const { bytes, ends } = ${column};
    const start = ends[index];
    let units = 0x80;
    if (typeof value === 'string' && value.length <= ${LOOP_LENGTH_MAX} && start + value.length <= bytes.length) {
      units = 0;
      for (let at = 0; at < value.length; at++) units |= bytes[start + at] = value.charCodeAt(at);
    }
    if (units < 0x80) { ends[index + 1] = start + value.length; ${column}.isNull[index] = 0; size += value.length; }
    else ${set}
  }`;
}
