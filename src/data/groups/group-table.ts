/**
 * GroupTable: groups with their aggregates, in the order of their first rows. It takes rows and partials.
 */
import { MIB } from '../../base/units.ts';
import { Cells } from './cells.ts';
import { type Accumulators, accumulatorsFor } from './group-accumulators.ts';
import { badData, type GroupPlan } from './group-spec.ts';
import { KeyList } from './key-list.ts';
import { type HashPartition, KeyTable } from './key-table.ts';
import { PartialReader, PartialWriter } from './partial.ts';

/** A partial ends at either limit. Its arrays then stay in the processor's cache while it is merged. */
const PARTIAL_GROUPS_MAX = 16_384;
const PARTIAL_BYTES_TARGET = 4 * MIB;

/** A partial whose keys are read. Their aggregates come next, or the cells of rows. */
export interface OpenPartial {
  readonly content: 'groups' | 'rows';
  readonly reader: PartialReader;
}

export class GroupTable {
  readonly plan: GroupPlan;
  /** The names of the keys and columns that some row has had. */
  readonly seen = new Set<string>();
  /** For each column of the plan, the set of tags that its cells have had. */
  readonly tags: number[];
  readonly #keys: KeyTable;
  readonly #accumulators: readonly Accumulators[];
  /** The number of groups that the accumulators have. */
  #accumulatedCount = 0;
  /** The keys of the partial that is being merged, and one column of its rows. */
  readonly #mergedKeys: KeyList;
  readonly #mergedCells = new Cells();

  constructor(plan: GroupPlan) {
    this.plan = plan;
    this.tags = plan.columns.map(() => 0);
    this.#keys = new KeyTable(plan.keys);
    this.#mergedKeys = new KeyList(plan.keys);
    this.#accumulators = plan.aggregates.map(({ fn }) => accumulatorsFor(fn));
  }

  get keys(): KeyList {
    return this.#keys.list;
  }

  get count(): number {
    return this.keys.count;
  }

  /** Adds rows. @param columns the cells of the plan's columns */
  add(keys: KeyList, columns: readonly Cells[]): void {
    this.#addRows(this.#keys.groupsOf(keys), (column) => columns[column]!);
  }

  /**
   * Adds a partial, or its keys of one partition. Returns what group each key has become, until the table changes.
   * @throws PolarisError as `open`
   */
  merge(partial: Uint8Array, partition?: HashPartition): Int32Array {
    const open = this.open(partial, this.#mergedKeys);
    const groups = this.#keys.groupsOf(this.#mergedKeys, partition);
    this.mergeAggregates(groups, open);
    return groups;
  }

  /** Begins a merge, and reads the keys. @throws PolarisError BAD_DATA if the partial belongs to another plan */
  open(partial: Uint8Array, keys: KeyList): OpenPartial {
    const reader = new PartialReader(partial);
    if (reader.value() !== this.plan.identity)
      throw badData('tasks have grouped their rows by other keys or aggregates: restore the code, or start a new job');
    const content = reader.value<OpenPartial['content']>();
    for (const name of reader.value<string[]>()) this.seen.add(name);
    for (const [at, tags] of reader.value<number[]>().entries()) this.tags[at]! |= tags;
    keys.read(reader);
    return { content, reader };
  }

  /** Ends a merge. @param groups what group each key of the partial is in this table */
  mergeAggregates(groups: Int32Array, { content, reader }: OpenPartial): void {
    if (content === 'rows')
      return this.#addRows(groups, () => {
        this.#mergedCells.read(reader, groups.length);
        return this.#mergedCells;
      });
    this.#extendAccumulators();
    for (const accumulators of this.#accumulators) accumulators.merge(groups, reader);
  }

  /** Returns all groups as partials, each in memory of its own. */
  *partials(): Generator<Uint8Array> {
    const writer = new PartialWriter();
    for (let start = 0; start < this.count; writer.clear()) {
      start = this.#writePartial(writer, 'groups', this.keys, this.#accumulators, start);
      yield new Uint8Array(writer.partials()[0]!);
    }
  }

  /** Writes all groups as partials. */
  write(writer: PartialWriter): void {
    for (let start = 0; start < this.count; )
      start = this.#writePartial(writer, 'groups', this.keys, this.#accumulators, start);
  }

  /** Writes rows as partials, without adding them. @param columns as for `add` */
  writeRows(writer: PartialWriter, keys: KeyList, columns: readonly Cells[]): void {
    for (let start = 0; start < keys.count; ) start = this.#writePartial(writer, 'rows', keys, columns, start);
  }

  /** Removes all groups, and keeps their memory. */
  clear(): void {
    this.#keys.clear();
    this.seen.clear();
    this.tags.fill(0);
    this.#accumulatedCount = 0;
    this.#extendAccumulators();
  }

  /** Returns the cells of each aggregate. They are valid until the table changes. */
  results(): Cells[] {
    this.#keys.shrink();
    return this.plan.aggregates.map(({ column }, at) =>
      this.#accumulators[at]!.results(this.count, column === null ? 0 : this.tags[column]!),
    );
  }

  #extendAccumulators(): void {
    for (const accumulators of this.#accumulators) accumulators.reset(this.#accumulatedCount, this.count);
    this.#accumulatedCount = this.count;
  }

  /** @param cellsOf is called for each column of the plan in turn */
  #addRows(groups: Int32Array, cellsOf: (column: number) => Cells): void {
    this.#extendAccumulators();
    this.#addColumn(groups, null, null);
    for (let column = 0; column < this.tags.length; column++) {
      const cells = cellsOf(column);
      this.tags[column]! |= cells.tagsOf(0, groups.length);
      this.#addColumn(groups, column, cells);
    }
  }

  #addColumn(groups: Int32Array, column: number | null, cells: Cells | null): void {
    const { aggregates } = this.plan;
    for (let at = 0; at < aggregates.length; at++)
      if (aggregates[at]!.column === column) this.#accumulators[at]!.add(groups, cells);
  }

  /** Writes one partial, and returns where the next begins. */
  #writePartial(
    writer: PartialWriter,
    content: OpenPartial['content'],
    keys: KeyList,
    parts: readonly Part[],
    start: number,
  ): number {
    const end = endOfPartial(keys, parts, start);
    writer.value(this.plan.identity);
    writer.value(content);
    writer.value([...this.seen]);
    writer.value(this.tags);
    keys.write(writer, start, end);
    for (const part of parts) part.write(writer, start, end);
    writer.end();
    return end;
  }
}

/** What a partial has for each key: an aggregate or a cell. */
type Part = Pick<Accumulators, 'texts' | 'write'>;

function endOfPartial(keys: KeyList, parts: readonly Part[], start: number): number {
  const last = Math.min(keys.count, start + PARTIAL_GROUPS_MAX);
  const lists = parts.flatMap(({ texts = [] }) => (texts.length > start ? [texts] : []));
  if (lists.length === 0 && keys.bytesOf(start, last) < PARTIAL_BYTES_TARGET) return last;
  let end = start;
  for (let bytes = 0; end < last && bytes < PARTIAL_BYTES_TARGET; end++) {
    bytes += keys.bytesOf(end, end + 1);
    for (let at = 0; at < lists.length; at++) bytes += lists[at]![end]?.length ?? 0;
  }
  return end;
}
