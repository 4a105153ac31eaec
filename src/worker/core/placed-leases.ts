/**
 * PlacedLeases: hides the gaps in a lease whose points are not consecutive.
 *
 * Windows, budgets and splits all count points by subtraction. Within the worker, positions in such a task are
 * therefore *places*: indexes into its points, starting at 0. Messages to and from the leader use real points, and are
 * translated here.
 *
 * Invariant: a place maps to the same point for the whole life of the lease, even after a split.
 */
import type { Epoch, Point, Range } from '../../base/types.ts';
import type { ReportResult, TaskOrder, TaskReport } from '../../protocol/wire/messages.ts';
import { type Selection, selectionOf } from '../../state/model/selection.ts';

interface PlacedLease {
  readonly selection: Selection;
  readonly range: Range;
}

export class PlacedLeases {
  readonly #leases = new Map<Epoch, PlacedLease>();

  /** Translates the points in the leader's order into indexes, and remembers the mapping for this lease. */
  order(order: TaskOrder): TaskOrder {
    const selection = selectionOf(order);
    if (selection === null) return order;
    const { epoch, start, end, cursor, claimed } = order;
    this.#leases.set(epoch, { selection, range: { start, end } });
    const placeOf = (point: Point): number => selection.count(start, point);
    return { ...order, start: 0, end: selection.points, cursor: placeOf(cursor), claimed: placeOf(claimed) };
  }

  /** Translates the points in the leader's answer into indexes. */
  result(result: ReportResult): ReportResult {
    const lease = this.#leases.get(result.epoch);
    if (lease === undefined) return result;
    const placeOf = (point: Point): number => Math.max(0, lease.selection.count(lease.range.start, point));
    const { cursor, claimed, end } = result;
    const overtaken = result.overtaken?.map((range) => ({ start: placeOf(range.start), end: placeOf(range.end) }));
    const places = { cursor: placeOf(cursor), claimed: placeOf(claimed), end: placeOf(end) };
    return { ...result, ...places, ...(overtaken && { overtaken }) };
  }

  /** Translates the indexes in a report back into points, for the leader. */
  report(report: TaskReport): TaskReport {
    const lease = this.#leases.get(report.epoch);
    if (lease === undefined) return report;
    const { cursor, begun, claimed, outputs, setAside, late } = report;
    const withPoints = <T extends Range>(range: T): T => ({ ...range, ...rangeOf(lease, range) });
    return {
      ...report,
      cursor: pointAt(lease, cursor),
      begun: pointAt(lease, begun),
      claimed: pointAt(lease, claimed),
      outputs: outputs.map(withPoints),
      ...(setAside && { setAside: setAside.map(withPoints) }),
      ...(late && {
        late: late.map((one) => ({ ...withPoints(one), ...(one.output && { output: withPoints(one.output) }) })),
      }),
    };
  }

  /** Translates the new end of a split task into a point, for the leader. */
  end(epoch: Epoch, place: number): Point {
    const lease = this.#leases.get(epoch);
    return lease === undefined ? place : pointAt(lease, place);
  }

  /** Forgets all leases but these. */
  keep(epochs: readonly Epoch[]): void {
    if (this.#leases.size === 0) return;
    const live = new Set(epochs);
    for (const epoch of this.#leases.keys()) if (!live.has(epoch)) this.#leases.delete(epoch);
  }
}

/**
 * Returns the range of real points from the order's cursor to its end. If the order has gaps, its positions are indexes
 * and are translated.
 */
export function pointsOfOrder(order: Pick<TaskOrder, 'cursor' | 'end' | 'points'>): Range {
  const selection = selectionOf(order);
  const { cursor, end } = order;
  return selection === null ? { start: cursor, end } : { start: selection.at(cursor), end: selection.at(end - 1) + 1 };
}

/** Returns the point at this index, or the end of the lease if the index is past the last point. */
function pointAt({ selection, range }: PlacedLease, place: number): Point {
  return place < selection.points ? selection.at(place) : range.end;
}

function rangeOf({ selection }: PlacedLease, { start, end }: Range): Range {
  return { start: selection.at(start), end: selection.at(end - 1) + 1 };
}
