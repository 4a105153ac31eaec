/**
 * Compares a call with the earlier call that it would resume, and decides whether the user must be prompted first.
 */

import { type OpenCall, RARE_CHANGE } from '../../client/loop/protocol.ts';
import type { CallRecord, Found } from './call-store.ts';
import { differingValues, switchedKeys } from './differences.ts';
import { filesOfLastRows } from './file-history.ts';
import { Overlap, rowLinesOf } from './journal/overlap.ts';
import { rootFolder } from './local-paths.ts';
import { adviceFor, changeOf, rowsText } from './loop-notices.ts';
import type { LoopRun } from './loop-run.ts';
import { type LostEffects, lostEffects } from './lost-effects.ts';
import type { NamedFiles } from './named-files.ts';
import { type Comparable, inheritedUse, keepsOtherCredential, otherAccount } from './normalized-call.ts';
import { amendedValues, type Change, type Pairing } from './previous-call.ts';
import { filesOfUnfinishedRows, wordsToFind } from './repaired-files.ts';
import { differingSettings } from './settings.ts';

/** Thrown when the user must decide about a change before anything runs. */
export class NeedsChoice extends Error {
  /** Words for the script to find in its rows, which may show that only unfinished rows use an edited file. */
  readonly words: readonly string[];

  /** @param done null if the number is unknown. @param changes the first one is shown */
  constructor(done: number | null, changes: readonly [Change, ...Change[]], words: readonly string[] = []) {
    const rows = done === null ? 'some of these rows' : rowsText(done);
    super(`an earlier run has done ${rows}, and ${changeOf(changes[0])}${adviceFor(changes)}`);
    this.words = words;
  }
}

export interface CallStart {
  readonly run: LoopRun;
  readonly call: OpenCall;
  readonly digests: Buffer;
  readonly files: NamedFiles;
  /** Says why earlier answers are not used. A script that makes many new calls is told only once. */
  explainRestart(text: string): void;
}

export interface Candidate
  extends Pairing<CallRecord & Pick<Comparable, 'isAligned'> & { readonly isUsed: boolean }>,
    Pick<Found, 'journal'> {
  /** The run that has the earlier call, if that is another one. */
  readonly runId?: string;
}

/** A named call keeps its answers for good, so the names of its differences are bounded. */
const OVERLOOKED_MAX = 100;
const NOTHING_LOST: LostEffects = { renamed: [], places: [], doubts: [], restaged: [] };

/** Returns the `CallRecord` to store when the call resumes this earlier call. @throws NeedsChoice */
export async function acceptRecord(start: CallStart, fresh: CallRecord, candidate: Candidate): Promise<CallRecord> {
  const { run, call, files } = start;
  const { recorded, journal } = candidate;
  const { id, order, job, written, finishedAt, mutated, grown, classes, donors, trialOf } = recorded;
  const isCompared = !recorded.isUsed && journal.doneCount > 0;
  const lost = isCompared ? lostEffects(recorded, call, files) : NOTHING_LOST;
  const settings = [...differingSettings(recorded, fresh), ...rewoundGenerators(recorded, call)];
  const differing = isCompared ? [...new Set([...settings, ...lost.places])] : [];
  const edited = isCompared ? await editedFiles(start, candidate) : { asked: [], mixed: [], named: [] };
  const ofEffects = isCompared ? changesOfEffects(recorded, fresh, lost) : [];
  const changes = journal.hasOutcomes ? changesOf(start, candidate, differing, edited.asked, ofEffects) : [];
  const [change, ...further] = changes;
  if (change !== undefined && (call.rerun !== 'amend' || change.kind === 'delivery' || change.kind === 'moved')) {
    const mayBeRepair = change.kind === 'inputs' && call.total !== null && call.mentions === undefined;
    const words = mayBeRepair ? wordsToFind(files.listings, edited.asked) : [];
    throw new NeedsChoice(journal.doneCount, [change, ...further], words);
  }
  const mixed = [
    ...new Set([
      ...recorded.mixed,
      ...differing,
      ...edited.mixed,
      ...lost.restaged,
      ...mutated.filter((name) => name === RARE_CHANGE),
    ]),
  ];
  const amended = call.rerun === 'amend' ? [...amendedValues(changes, recorded, fresh), ...mixed] : [];
  const overlooked = isCompared
    ? [...differingValues(recorded, fresh), ...amended, ...lost.doubts, ...edited.named]
    : recorded.overlooked;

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
    scratch: lost.keptScratch ?? recorded.scratch,
    stopped: recorded.stopped ?? undefined,
  };
  if (call.rerun === 'amend') return accepted;
  // A lazy call compares the files of its rows as it pulls them.
  const past = run.pastOf(recorded);
  const checked = call.total === null ? { checkedAt: past.seenAt, checkedRoot: past.root } : {};
  const doubts = [...new Set([...mixed, ...otherAccount(recorded, fresh, call)])];
  return { ...accepted, ...checked, mixed: doubts, mutated, grown, classes };
}

/** Whether at-most-once rows may only look new, since they have absolute paths and their folder has moved. */
export function hasMovedRows({ call }: CallStart, { recorded, journal }: Candidate, overlap: Overlap): boolean {
  const root = rootFolder();
  const isAtStake = recorded.delivery === 'at-most-once' && journal.hasOutcomes;
  const isMoved = (recorded.root ?? root) !== root;
  return isAtStake && isMoved && overlap.knownCount === 0 && call.rowFiles.some(([, path]) => path.startsWith(root));
}

/** Names the generators from which the next rows would draw the numbers that the done ones have drawn. */
function rewoundGenerators({ drawn = [], finishedAt }: CallRecord, { generators = [] }: OpenCall): string[] {
  const rewound = drawn.filter((state) => finishedAt === null && generators.includes(state));
  return rewound.map((state) => `state of the seeded ${state.split('#')[0]}`);
}

/** Returns the changes that make the effects of further rows land elsewhere than those of the done rows. */
function changesOfEffects(recorded: Candidate['recorded'], fresh: CallRecord, { renamed }: LostEffects): Change[] {
  const keys = switchedKeys(recorded, fresh);
  // If nothing else differs, the script may write one file per invocation, so the call is only mixed.
  const isRenamed = renamed.length > 0 && (recorded.isAligned === true || recorded.code !== fresh.code);
  return [
    ...(keys.length > 0 ? [{ kind: 'mode', names: keys } as const] : []),
    ...(isRenamed ? [{ kind: 'renamed', names: renamed } as const] : []),
  ];
}

function changesOf(
  start: CallStart,
  candidate: Candidate,
  settings: readonly string[],
  edited: readonly string[],
  ofEffects: readonly Change[],
): readonly Change[] {
  const { call, files } = start;
  const { recorded, changes, journal } = candidate;
  if (recorded.delivery !== call.delivery) return [{ kind: 'delivery' }];
  if (recorded.isUsed || journal.doneCount === 0) return changes;
  const emptied = files.emptied(recorded);
  const asksForSettings = call.canAsk || (call.name === null && recorded.finishedAt !== null);
  const names = [...edited, ...(asksForSettings ? settings : [])];
  return [
    ...ofEffects,
    ...(emptied.length > 0 ? [{ kind: 'emptied', names: emptied } as const] : []),
    ...changes,
    ...(names.length > 0 ? [{ kind: 'inputs', names } as const] : []),
  ];
}

/** The edited files that cause a question, that make the call mixed, and that the last line only names. */
type EditedFiles = Record<'asked' | 'mixed' | 'named', readonly string[]>;

/** Finds the edited files. The edit of a file that only unfinished rows name is a repair, and is left out. */
async function editedFiles(
  { run, call, digests, files }: CallStart,
  { recorded, journal, runId }: Candidate,
): Promise<EditedFiles> {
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
  const named = [...unread.slice(0, 1), ...[...last].slice(0, 1)];
  if ((newer.size === 0 && call.mentions === undefined) || call.total === null)
    return { asked: ofFunction, mixed: [], named };
  const { done } = new Overlap(journal, rowLinesOf(digests));
  const repaired = call.mentions && filesOfUnfinishedRows(files.listings, call.mentions, done);
  const ofDoneRows = call.rowFiles.filter(([row, path]) => done[row] && newer.has(path));
  const known = new Set(ofFunction);
  const asked = ofDoneRows.flatMap(([, path, isNested]) => (!isNested || call.canAsk || known.has(path) ? path : []));
  const others = ofFunction.filter((path) => !(newer.has(path) || repaired?.has(path)) || call.paths.includes(path));
  return { asked: [...new Set([...others, ...asked])], mixed: ofDoneRows.slice(0, 1).map(([, path]) => path), named };
}
