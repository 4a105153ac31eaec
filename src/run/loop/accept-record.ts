/**
 * Lists how a call differs from the earlier call that it would resume, and makes the record with which it continues.
 */

import type { OpenCall } from '../../client/loop/protocol.ts';
import type { CallRecord, Found } from './call-store.ts';
import { differingValues, switchedKeys } from './differences.ts';
import { filesOfLastRows } from './file-history.ts';
import { Overlap, rowLinesOf } from './journal/overlap.ts';
import { rootFolder } from './local-paths.ts';
import { startedOverText } from './loop-notices.ts';
import type { LoopRun } from './loop-run.ts';
import { type LostEffects, lostEffects } from './lost-effects.ts';
import type { NamedFiles } from './named-files.ts';
import { inheritedUse, keepsOtherCredential, otherAccount } from './normalized-call.ts';
import { NeedsChoice, planCall } from './plan-call.ts';
import { amendedValues, type Change, type Pairing } from './previous-call.ts';
import { filesOfUnfinishedRows, wordsToFind } from './repaired-files.ts';
import { differingSettings } from './settings.ts';

export interface CallStart {
  readonly run: LoopRun;
  readonly call: OpenCall;
  readonly digests: Buffer;
  readonly files: NamedFiles;
  /** Says why earlier answers are not used. A script that makes many new calls is told only once. */
  explainRestart(text: string): void;
}

export interface Candidate extends Pairing<CallRecord & { readonly isUsed: boolean }>, Pick<Found, 'journal'> {
  /** The run that has the earlier call, if that is another one. */
  readonly runId?: string;
}

/** A named call keeps its answers for good, so the names of its differences are bounded. */
const OVERLOOKED_MAX = 100;

/** How a call differs from an earlier one. */
interface Differences extends Pick<LostEffects, 'keptScratch'> {
  readonly changes: readonly Change[];
  /** The edited files among the changes. */
  readonly edited: readonly string[];
  /** The edited files that only an unread field names. */
  readonly unread: readonly string[];
}

/**
 * Returns the `CallRecord` to store when the call resumes this earlier call, or null if it starts over.
 *
 * @throws NeedsChoice
 */
export async function acceptRecord(
  start: CallStart,
  fresh: CallRecord,
  candidate: Candidate,
): Promise<CallRecord | null> {
  const { call, files } = start;
  const differences = await differencesOf(start, fresh, candidate);
  try {
    const plan = planCall(call, candidate, differences.changes);
    if (plan.action === 'continue') return continuedRecord(start, fresh, candidate, differences);
    if (plan.change !== undefined) start.explainRestart(startedOverText(plan.change));
    return null;
  } catch (thrown) {
    const mayBeRepair = call.total !== null && call.mentions === undefined;
    if (mayBeRepair && thrown instanceof NeedsChoice && thrown.change.kind === 'inputs')
      thrown.words = wordsToFind(files.listings, differences.edited);
    throw thrown;
  }
}

function continuedRecord(
  { run, call }: CallStart,
  fresh: CallRecord,
  { recorded, journal }: Candidate,
  { changes, unread, keptScratch }: Differences,
): CallRecord {
  const { id, order, job, written, finishedAt, mutated, grown, classes, donors, trialOf, amendedAt } = recorded;
  const amended = amendedValues(changes, recorded, fresh);
  const overlooked = recorded.isUsed
    ? recorded.overlooked
    : [...differingValues(recorded, fresh), ...amended, ...unread.slice(0, 1)];

  // Empty `rows` mark a journal that lazy calls share. Adding or removing `buffersize` must not change that.
  const rows = call.rows && recorded.rows ? call.rows : recorded.rows;
  const accepted = {
    ...fresh,
    id,
    order,
    job,
    written,
    finishedAt,
    rows,
    donors,
    trialOf,
    triedRows: recorded.triedRows,
    conflicts: recorded.conflicts,
    overruled: recorded.overruled,
    usedValues: journal.doneCount > 0 ? inheritedUse(recorded, fresh) : [],
    hadOtherCredential: journal.doneCount > 0 && keepsOtherCredential(recorded, fresh),
    overlooked: journal.doneCount > 0 ? [...new Set(overlooked)].slice(0, OVERLOOKED_MAX) : [],
    // A client that is created on demand may have no key yet.
    keyModes: { ...recorded.keyModes, ...fresh.keyModes },
    scratch: keptScratch ?? recorded.scratch,
    stopped: recorded.stopped ?? undefined,
  };
  if (call.rerun === 'amend') return { ...accepted, amendedAt: Date.now() };
  // A lazy call compares the files of its rows as it pulls them.
  const past = run.pastOf(recorded);
  const checked = call.total === null ? { checkedAt: past.seenAt, checkedRoot: past.root } : {};
  return { ...accepted, ...checked, mutated, grown, classes, amendedAt };
}

/** Whether at-most-once rows may only look new, since they have absolute paths and their folder has moved. */
export function hasMovedRows({ call }: CallStart, { recorded, journal }: Candidate, overlap: Overlap): boolean {
  const root = rootFolder();
  const isAtStake = recorded.delivery === 'at-most-once' && journal.hasOutcomes;
  const isMoved = (recorded.root ?? root) !== root;
  return isAtStake && isMoved && overlap.knownCount === 0 && call.rowFiles.some(([, path]) => path.startsWith(root));
}

/** The changes begin with those that the user must know before choosing `amend`. */
async function differencesOf(start: CallStart, fresh: CallRecord, candidate: Candidate): Promise<Differences> {
  const { call, files } = start;
  const { recorded, changes, journal } = candidate;
  if (recorded.delivery !== call.delivery) return { changes: [{ kind: 'delivery' }], edited: [], unread: [] };
  if (recorded.isUsed || journal.doneCount === 0 || call.rerun === 'again') return { changes, edited: [], unread: [] };
  const { emptied, renamed, restaged, keptScratch } = lostEffects(recorded, call, files);
  const { edited, unread } = await editedFiles(start, candidate);
  const settings = [...differingSettings(recorded, fresh), ...restaged, ...otherAccount(recorded, fresh)];
  const change = (kind: Change['kind'], names: readonly string[]): Change[] =>
    names.length > 0 ? [{ kind, names }] : [];
  const all = [
    ...change('mode', switchedKeys(recorded, fresh)),
    ...change('renamed', renamed),
    ...change('emptied', emptied),
    ...changes,
    ...change('inputs', edited),
    ...change('settings', settings),
    ...change('seeded', rewoundGenerators(recorded, call)),
  ];
  return { changes: all, edited, unread, ...(keptScratch && { keptScratch }) };
}

/** Names the generators from which the next rows would draw the numbers that the done ones have drawn. */
function rewoundGenerators({ drawn = [], finishedAt }: CallRecord, { generators = [] }: OpenCall): string[] {
  const rewound = drawn.filter((state) => finishedAt === null && generators.includes(state));
  return rewound.map((state) => state.split('#')[0]!);
}

/** Finds the edited files. The edit of a file that only unfinished rows name is a repair, and is left out. */
async function editedFiles(
  { run, call, digests, files }: CallStart,
  { recorded, journal, runId }: Candidate,
): Promise<Pick<Differences, 'edited' | 'unread'>> {
  const history = run.historyOf(runId);
  const past = run.pastOf(recorded, runId);
  const { read, unread } = await files.edited(recorded, history, past);
  const ofRows = await history.changed(new Set(call.rowFiles.map(([, path]) => path)), past);
  // The record says whether rows have written a file that the function itself names.
  const unnamed = [...read, ...ofRows].filter((path) => !call.paths.includes(path));
  const seen = [...[...files.listings.values()].flat(), ...call.rowFiles.map(([, path]) => path)];
  const last = filesOfLastRows(unnamed, seen, past);
  const ofFunction = read.filter((path) => !last.has(path));
  const newer = new Set(ofRows.filter((path) => !last.has(path)));
  if ((newer.size === 0 && call.mentions === undefined) || call.total === null) return { edited: ofFunction, unread };
  const { done } = new Overlap(journal, rowLinesOf(digests));
  const repaired = call.mentions && filesOfUnfinishedRows(files.listings, call.mentions, done);
  const ofDoneRows = call.rowFiles.flatMap(([row, path]) => (done[row] && newer.has(path) ? path : []));
  const others = ofFunction.filter((path) => !(newer.has(path) || repaired?.has(path)) || call.paths.includes(path));
  return { edited: [...new Set([...others, ...ofDoneRows])], unread };
}
