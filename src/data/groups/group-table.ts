/**
 * GroupTable: groups with their aggregates, in the order of their first rows. It takes rows and partials.
 */
import { MIB } from '../../base/units.ts';
import type { Cells } from './cells.ts';
import { type Accumulators, accumulatorsFor } from './group-accumulators.ts';
import { badData, type GroupPlan } from './group-spec.ts';
import { KeyList } from './key-list.ts';
import { type HashPartition, KeyTable } from './key-table.ts';
import { PartialReader, PartialWriter } from './partial.ts';

/** A partial ends at either limit. Its arrays then stay in the processor's cache while it is merged. */
const PARTIAL_GROUPS_MAX = 16_384;
const PARTIAL_BYTES_TARGET = 4 * MIB;

/** A partial whose keys are read, and whose aggregates come next. */
export interface OpenPartial {
  readonly keys: KeyList;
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

  constructor(plan: GroupPlan) {
    this.plan = plan;
    this.tags = plan.columns.map(() => 0);
    this.#keys = new KeyTable(plan.keys);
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
    const groups = this.#keys.groupsOf(keys);
    for (const [at, cells] of columns.entries()) this.tags[at]! |= cells.tagsOf(keys.count);
    for (const [at, { column }] of this.plan.aggregates.entries()) {
      this.#accumulators[at]!.reserve(this.count);
      this.#accumulators[at]!.add(groups, column === null ? null : columns[column]!);
    }
  }

  /**
   * Adds the groups of a partial, or those of one partition. Returns what group each has become.
   * @throws PolarisError as `open`
   */
  merge(partial: Uint8Array, partition?: HashPartition): Int32Array {
    const { keys, reader } = this.open(partial);
    const groups = this.#keys.groupsOf(keys, partition);
    this.mergeAggregates(groups, reader);
    return groups;
  }

  /** Begins a merge. @throws PolarisError BAD_DATA if the partial belongs to another plan */
  open(partial: Uint8Array): OpenPartial {
    const reader = new PartialReader(partial);
    if (reader.value() !== this.plan.identity)
      throw badData('tasks have grouped their rows by other keys or aggregates: restore the code, or start a new job');
    for (const name of reader.value<string[]>()) this.seen.add(name);
    for (const [at, tags] of reader.value<number[]>().entries()) this.tags[at]! |= tags;
    return { keys: KeyList.read(reader, this.plan.keys), reader };
  }

  /** Ends a merge. @param groups what group each key of the partial is in this table */
  mergeAggregates(groups: Int32Array, reader: PartialReader): void {
    for (const accumulators of this.#accumulators) {
      accumulators.reserve(this.count);
      accumulators.merge(groups, reader);
    }
  }

  *partials(): Generator<Buffer> {
    for (let start = 0, end = 0; start < this.count; start = end) {
      const writer = new PartialWriter();
      end = this.#endOfPartial(start);
      writer.value(this.plan.identity);
      writer.value([...this.seen]);
      writer.value(this.tags);
      this.keys.write(writer, start, end);
      for (const accumulators of this.#accumulators) accumulators.write(writer, start, end);
      yield writer.end();
    }
  }

  /** Returns the cells of each aggregate. They are valid until the table changes. */
  results(): Cells[] {
    this.#keys.shrink();
    return this.plan.aggregates.map(({ column }, at) =>
      this.#accumulators[at]!.results(this.count, column === null ? 0 : this.tags[column]!),
    );
  }

  #endOfPartial(start: number): number {
    const last = Math.min(this.count, start + PARTIAL_GROUPS_MAX);
    const lists = this.#accumulators.flatMap(({ texts = [] }) => (texts.length > start ? [texts] : []));
    let end = start;
    for (let bytes = 0; end < last && bytes < PARTIAL_BYTES_TARGET; end++) {
      bytes += this.keys.bytesOf(end, end + 1);
      for (let at = 0; at < lists.length; at++) bytes += lists[at]![end]?.length ?? 0;
    }
    return end;
  }
}
