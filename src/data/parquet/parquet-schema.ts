/**
 * Parquet schema: converts the schema tree of a file into Arrow columns and the levels of their values.
 *
 * Each value of a nested column has two levels. The definition level says how much of its path is not null, and the
 * repetition level says in which enclosing list it begins a new element. Each node stores the levels at which it is
 * present.
 */
import { type DataType, Field, type FixedSizeBinary, List, Map_, Schema, Struct } from 'apache-arrow';
import type { FileMetaData, SchemaElement } from 'hyparquet';
import { PolarisError } from '../../base/errors.ts';
import { COLUMNS_MAX, SCHEMA_DEPTH_MAX } from '../../base/limits.ts';
import { bitsOf, kindOf, nameText } from '../arrow/column-type.ts';
import { plainSchema } from '../arrow/table-schema.ts';
import { restoredType } from './arrow-types.ts';
import { type Int96Unit, type LeafType, leafType, renamed, storedWidth } from './parquet-types.ts';

interface NodeBase {
  readonly field: Field;
  /** The node is not null if the definition level is at least this. */
  readonly present: number;
  /** Repetition level of the innermost enclosing list. A value with this level or less begins a new row of the node. */
  readonly repetition: number;
  /** With a lower definition level an enclosing list is null or empty, so the node has no row. */
  readonly around: number;
}
export interface LeafNode extends NodeBase {
  readonly kind: 'leaf';
  /** Index among all leaves of the file. */
  readonly index: number;
  readonly element: SchemaElement;
  /** The bytes of a stored value, and of one after `read`. Null for byte strings. */
  readonly width: number | null;
  readonly builtWidth: number | null;
  readonly read: LeafType['read'];
}
export interface StructNode extends NodeBase {
  readonly kind: 'struct';
  readonly children: readonly ParquetNode[];
}
export interface ListNode extends NodeBase {
  readonly kind: 'list';
  /** The list has an element if the definition level is at least this. */
  readonly filled: number;
  readonly child: ParquetNode;
}
export type ParquetNode = LeafNode | StructNode | ListNode;

export interface ParquetSchema {
  readonly schema: Schema;
  readonly columns: readonly ParquetNode[];
  readonly leaves: readonly LeafNode[];
}

interface Tree {
  readonly element: SchemaElement;
  readonly children: readonly Tree[];
}

/** @param originals the result of `arrowLeafTypes` */
export function readParquetSchema(
  { schema: elements }: Pick<FileMetaData, 'schema'>,
  originals: readonly DataType[] = [],
  int96Unit: Int96Unit = 'ns',
): ParquetSchema {
  if (elements.length > 3 * COLUMNS_MAX + 1)
    throw new PolarisError('BAD_SCHEMA', `A table may have at most ${COLUMNS_MAX} columns, nested ones included.`);
  const cursor = { at: 0 };
  const root = readTree(elements, cursor, 0);
  if (cursor.at !== elements.length)
    throw new PolarisError('BAD_DATA', 'Parquet: the schema of the file has unconnected elements.');
  const leaves: LeafNode[] = [];
  const top: NodeContext = { path: '', definition: 0, repetition: 0, around: 0, leaves, originals, int96Unit };
  const columns = root.children.map((child) => nodeOf(child, top));
  return { schema: plainSchema(new Schema(columns.map((column) => column.field))), columns, leaves };
}

/** Lists and maps have additional groups in Parquet. */
const TREE_DEPTH_MAX = 3 * SCHEMA_DEPTH_MAX;

function readTree(elements: readonly SchemaElement[], cursor: { at: number }, depth: number): Tree {
  const element = elements[cursor.at++];
  if (element === undefined || depth > TREE_DEPTH_MAX)
    throw new PolarisError('BAD_DATA', 'Parquet: the schema of the file is not a valid tree.');
  const children: Tree[] = [];
  const count = element.num_children ?? 0;
  while (children.length < count) children.push(readTree(elements, cursor, depth + 1));
  return { element, children };
}

interface NodeContext {
  readonly path: string;
  readonly definition: number;
  readonly repetition: number;
  readonly around: number;
  readonly leaves: LeafNode[];
  readonly originals: readonly DataType[];
  readonly int96Unit: Int96Unit;
}

function childContext(place: NodeContext, name: string, definition: number): NodeContext {
  const path = place.path === '' ? nameText(name) : `${place.path}.${nameText(name)}`;
  return { ...place, path, definition };
}

function nodeOf(tree: Tree, place: NodeContext): ParquetNode {
  const { name, repetition_type: repeated } = tree.element;
  // Old writers have no list groups. A repeated column is a list that is never null.
  if (repeated === 'REPEATED')
    return listOf({ tree, name, nullable: false, place: childContext(place, name, place.definition) });
  const own = childContext(place, name, place.definition + (repeated === 'OPTIONAL' ? 1 : 0));
  if (tree.children.length === 0) return leafOf(tree, own);
  const [repeatedChild] = tree.children;
  const isList = isAnnotated(tree, 'LIST') || isAnnotated(tree, 'MAP') || isAnnotated(tree, 'MAP_KEY_VALUE');
  if (isList && tree.children.length === 1 && repeatedChild?.element.repetition_type === 'REPEATED') {
    const isMap = !isAnnotated(tree, 'LIST') && repeatedChild.children.length === 2;
    return listOf({ tree: repeatedChild, name, nullable: repeated === 'OPTIONAL', place: own, isMap });
  }
  return structOf(tree, own);
}

function isAnnotated({ element }: Tree, name: string): boolean {
  return element.converted_type === name || element.logical_type?.type === name;
}

function base(tree: Tree, place: NodeContext): Omit<NodeBase, 'field'> & { nullable: boolean } {
  const { definition, repetition, around } = place;
  return { present: definition, repetition, around, nullable: tree.element.repetition_type === 'OPTIONAL' };
}

function leafOf(tree: Tree, place: NodeContext): LeafNode {
  const leaf = leafType(tree.element, place.int96Unit);
  if (leaf === null) {
    const { type, converted_type: converted, type_length: length } = tree.element;
    const parquetType = [type, converted, length].filter((part) => part !== undefined).join(' ');
    throw new PolarisError(
      'BAD_SCHEMA',
      `Column ${place.path} has the Parquet type ${parquetType}, which is not supported; cast it to another type.`,
    );
  }
  const { nullable, ...levels } = base(tree, place);
  const field = new Field(tree.element.name, restoredType(leaf.type, place.originals[place.leaves.length]), nullable);
  const node: LeafNode = {
    kind: 'leaf',
    ...levels,
    field,
    element: tree.element,
    width: storedWidth(tree.element),
    builtWidth: builtWidth(leaf.type),
    read: leaf.read,
    index: place.leaves.length,
  };
  place.leaves.push(node);
  return node;
}

function builtWidth(type: DataType): number | null {
  switch (kindOf(type)) {
    case 'utf8':
    case 'binary':
      return null;
    case 'null':
    case 'bool':
      return 1;
    case 'fixed-binary':
      return (type as FixedSizeBinary).byteWidth;
    default:
      return bitsOf(type) / 8;
  }
}

function structOf(tree: Tree, place: NodeContext): StructNode {
  const children = tree.children.map((child) => nodeOf(child, place));
  const { nullable, ...levels } = base(tree, place);
  const type = new Struct(children.map((child) => child.field));
  return { kind: 'struct', ...levels, field: new Field(tree.element.name, type, nullable), children };
}

interface ListParts {
  /** The repeated element. */
  readonly tree: Tree;
  readonly name: string;
  readonly nullable: boolean;
  readonly place: NodeContext;
  readonly isMap?: boolean;
}

function listOf({ tree, name, nullable, place, isMap = false }: ListParts): ListNode {
  const filled = place.definition + 1;
  const element: NodeContext = { ...place, definition: filled, repetition: place.repetition + 1, around: filled };
  const child = elementOf(tree, name, element, isMap);
  const type = isMap ? mapOf(child) : new List(renamed(child.field, 'item'));
  const { definition, repetition, around } = place;
  return {
    kind: 'list',
    field: new Field(name, type, nullable),
    present: definition,
    repetition,
    around,
    filled,
    child,
  };
}

/** A repeated group with one child only represents the list, unless its name marks it as the element itself. */
function elementOf(tree: Tree, listName: string, place: NodeContext, isMap: boolean): ParquetNode {
  const required: Tree = { ...tree, element: { ...tree.element, repetition_type: 'REQUIRED' } };
  const isWrapper =
    tree.children.length === 1 && tree.element.name !== 'array' && tree.element.name !== `${listName}_tuple`;
  if (!isMap && isWrapper) return nodeOf(tree.children[0]!, place);
  return nodeOf(required, place);
}

function mapOf(entries: ParquetNode): Map_ {
  const [key, value] = entries.kind === 'struct' ? entries.children : [];
  if (key === undefined || value === undefined)
    throw new PolarisError('BAD_SCHEMA', 'A Parquet map must have a key and a value.');
  const struct = new Struct([renamed(key.field, 'key'), renamed(value.field, 'value')]);
  return new Map_(new Field('entries', struct, false) as Field<Struct>);
}
