/**
 * Asks the planner (src/rerun/planner.ts) what a call of a loop does with an earlier one. The other files of this
 * folder only find that call and its changes.
 *
 * A script that has ended well leaves no record, so no earlier call is over.
 */
import { assert, must } from '../../base/assert.ts';
import type { OpenCall } from '../../client/loop/protocol.ts';
import type { ChangeKind, Facts, PreviousJob } from '../../rerun/facts.ts';
import { conflictOf, plan } from '../../rerun/planner.ts';
import type { CallRecord } from './call-store.ts';
import type { Journal } from './journal/journal.ts';
import { adviceFor, changeOf, rowsText } from './loop-notices.ts';
import type { Change } from './previous-call.ts';

/** Thrown when the planner refuses a call. A script that can prompt its user then does. */
export class NeedsChoice extends Error {
  /** Words for the script to find in its rows, which may show that only unfinished rows use an edited file. */
  words: readonly string[] = [];
  readonly change: Change;

  /** @param done null if the number is unknown */
  constructor(done: number | null, change: Change, all: readonly Change[]) {
    const rows = done === null ? 'some of these rows' : rowsText(done);
    super(`an earlier run has done ${rows}, and ${changeOf(change)}${adviceFor(all)}`);
    this.change = change;
  }
}

export interface EarlierCall {
  readonly recorded: Pick<CallRecord, 'delivery' | 'finishedAt'> & { readonly isUsed?: boolean };
  readonly journal: Pick<Journal, 'doneCount' | 'claims' | 'hasOutcomes'>;
}

export type CallPlan =
  | { readonly action: 'continue' }
  /** `change` is absent if the user has chosen `again`, or the earlier call has nothing to keep. */
  | { readonly action: 'start-over'; readonly change?: Change | undefined };

/**
 * `objects` never starts a call over unasked: a script is often repaired after its call has finished, and must not lose
 * the answers by that. `amend` cannot accept `fixed-fields`.
 */
const KINDS: Record<Change['kind'], ChangeKind> = {
  delivery: 'fixed-fields',
  late: 'fixed-fields',
  moved: 'fixed-fields',
  expired: 'fixed-fields',
  emptied: 'lost-files',
  renamed: 'lost-files',
  overwritten: 'lost-files',
  settings: 'variables',
  seeded: 'variables',
  mode: 'objects',
  mutated: 'objects',
  twins: 'objects',
  function: 'objects',
  values: 'objects',
  code: 'objects',
  rows: 'objects',
  inputs: 'objects',
  command: 'objects',
};

/** Stands for an at-most-once call of which only some rows are known, such as those of a tombstone. */
const UNKNOWN: EarlierCall = {
  recorded: { delivery: 'at-most-once', finishedAt: null },
  journal: { doneCount: 1, claims: new Map(), hasOutcomes: true },
};

/** Plans a call that has not begun. @throws NeedsChoice */
export function planCall(call: OpenCall, earlier: EarlierCall, changes: readonly Change[]): CallPlan {
  const { recorded, journal } = earlier;
  const job = jobOf(earlier, journal.hasOutcomes ? changes : []);
  // A journal serves one delivery.
  const isUsable = journal.hasOutcomes || recorded.delivery === call.delivery;
  const decision = plan(factsOf(call, earlier, isUsable ? job : null));
  assert(decision.action !== 'compare', 'a loop has no jobs over other rows');
  const { action, reason } = decision;
  const change = reason.kind === 'changed' ? changes[job.changes.indexOf(reason.change)] : undefined;
  if (action === 'refuse')
    throw new NeedsChoice(journal.doneCount, must(change, 'only a change refuses a call'), changes);
  return action === 'start-over' ? { action, change } : { action: 'continue' };
}

/**
 * Returns the refusal of a change that shows only in the rows or answers, or null if the call may go on.
 *
 * @param earlier null if only some of its rows are known
 */
export function refusalOf(call: OpenCall, earlier: EarlierCall | null, change: Change): NeedsChoice | null {
  // A call that has begun cannot start over.
  const job = { ...jobOf(earlier ?? UNKNOWN, [change]), state: 'running' } as const;
  const facts = factsOf(call, earlier ?? UNKNOWN, job);
  if (facts.again || conflictOf(facts, job) === null) return null;
  return new NeedsChoice(earlier?.journal.doneCount ?? null, change, [change]);
}

function factsOf({ name, rerun }: OpenCall, { recorded }: EarlierCall, own: PreviousJob | null): Facts {
  return {
    // A script may use a name for many calls, and only the first one starts it over.
    again: rerun === 'again' && recorded.isUsed !== true,
    // The variable applies to all calls of a script, even to those that have nothing to amend.
    amend: rerun === 'amend' && own !== null,
    reuse: false,
    isNamed: name !== null,
    canReuse: true,
    own,
    otherFields: [],
    otherRows: [],
  };
}

function jobOf({ recorded, journal }: EarlierCall, changes: readonly Change[]): PreviousJob {
  const isAtMostOnce = recorded.delivery === 'at-most-once';
  return {
    id: '',
    createdAt: '',
    state: recorded.finishedAt === null ? 'paused' : 'done',
    done: journal.doneCount,
    failed: 0,
    uncertain: journal.claims.size,
    isOver: false,
    isAtLeastOnce: !isAtMostOnce,
    hasEffects: isAtMostOnce,
    isHandedOver: false,
    changes: changes.map(({ kind }) => ({ kind: KINDS[kind] })),
  };
}
