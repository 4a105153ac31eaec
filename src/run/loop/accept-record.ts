/**
 * Compares a call with the earlier call that it would resume, and decides whether the user must be prompted first.
 */
import { type OpenCall, RARE_CHANGE } from '../../client/loop/protocol.ts';
import type { CallRecord, Found } from './call-store.ts';
import { Overlap, rowLinesOf } from './journal/overlap.ts';
import { rootFolder } from './local-paths.ts';
import { changeOf, rowsText } from './loop-notices.ts';
import type { LoopRun } from './loop-run.ts';
import { type NamedFiles, newerFiles } from './named-files.ts';
import { inheritedUse, keepsOtherCredential, otherAccount } from './normalized-call.ts';
import type { Change, Pairing } from './previous-call.ts';
import { filesOfUnfinishedRows, wordsToFind } from './repaired-files.ts';
import { differingSettings } from './settings.ts';

/** Thrown when the user must decide about a change before anything runs. */
export class NeedsChoice extends Error {
  /** Words for the script to find in its rows, which may show that only unfinished rows use an edited file. */
  readonly words: readonly string[];

  /** @param done null if the number is unknown */
  constructor(done: number | null, change: Change, words: readonly string[] = []) {
    super(`an earlier run has done ${done === null ? 'some of these rows' : rowsText(done)}, and ${changeOf(change)}`);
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

export type Candidate = Pairing<CallRecord & { readonly isUsed: boolean }> & Pick<Found, 'journal'>;

/** Returns the `CallRecord` to store when the call resumes this earlier call. @throws NeedsChoice */
export async function acceptRecord(start: CallStart, fresh: CallRecord, candidate: Candidate): Promise<CallRecord> {
  const { run, call, files } = start;
  const { recorded, journal } = candidate;
  const { id, order, job, written, finishedAt, mutated, grown, classes, donors, trialOf } = recorded;
  const isCompared = !recorded.isUsed && journal.doneCount > 0;
  const differing = isCompared ? [...differingSettings(recorded, fresh), ...rewoundGenerators(recorded, call)] : [];
  const edited = isCompared ? await editedFiles(start, candidate) : { asked: [], mixed: [] };
  const [change] = journal.hasOutcomes ? changesOf(start, candidate, differing, edited.asked) : [];
  if (change !== undefined && (call.rerun !== 'amend' || change.kind === 'delivery' || change.kind === 'moved')) {
    const mayBeRepair = change.kind === 'inputs' && call.total !== null && call.mentions === undefined;
    throw new NeedsChoice(journal.doneCount, change, mayBeRepair ? wordsToFind(files.listings, edited.asked) : []);
  }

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
    stopped: recorded.stopped ?? undefined,
  };
  if (call.rerun === 'amend') return accepted;
  const rare = mutated.filter((name) => name === RARE_CHANGE);
  const mixed = [
    ...new Set([...recorded.mixed, ...differing, ...edited.mixed, ...rare, ...otherAccount(recorded, fresh, call)]),
  ];
  // A lazy call compares the files of its rows as it pulls them.
  const checkedAt = call.total === null ? run.seenAt(recorded) : fresh.checkedAt;
  return { ...accepted, mixed, checkedAt, mutated, grown, classes };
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

function changesOf(
  start: CallStart,
  candidate: Candidate,
  settings: readonly string[],
  edited: readonly string[],
): readonly Change[] {
  const { call, files } = start;
  const { recorded, changes, journal } = candidate;
  if (recorded.delivery !== call.delivery) return [{ kind: 'delivery' }];
  if (recorded.isUsed || journal.doneCount === 0) return changes;
  const emptied = files.emptied(recorded);
  if (emptied.length > 0) return [{ kind: 'emptied', names: emptied }];
  const asksForSettings = call.canAsk || (call.name === null && recorded.finishedAt !== null);
  const names = [...edited, ...(asksForSettings ? settings : [])];
  return names.length > 0 ? [...changes, { kind: 'inputs', names }] : changes;
}

/** Finds the edited files. The edit of a file that only unfinished rows name is a repair, and is left out. */
async function editedFiles(
  { run, call, digests, files }: CallStart,
  { recorded, journal }: Candidate,
): Promise<{ readonly asked: readonly string[]; readonly mixed: readonly string[] }> {
  const seenAt = run.seenAt(recorded);
  const ofFunction = await files.edited(recorded, seenAt);
  const newer = new Set(await newerFiles(new Set(call.rowFiles.map(([, path]) => path)), seenAt));
  if ((newer.size === 0 && call.mentions === undefined) || call.total === null) return { asked: ofFunction, mixed: [] };
  const { done } = new Overlap(journal, rowLinesOf(digests));
  const repaired = call.mentions && filesOfUnfinishedRows(files.listings, call.mentions, done);
  const ofDoneRows = call.rowFiles.filter(([row, path]) => done[row] && newer.has(path));
  const named = new Set(ofFunction);
  const asked = ofDoneRows.flatMap(([, path, isNested]) => (!isNested || call.canAsk || named.has(path) ? path : []));
  const others = ofFunction.filter((path) => !(newer.has(path) || repaired?.has(path)) || call.paths.includes(path));
  return { asked: [...new Set([...others, ...asked])], mixed: ofDoneRows.slice(0, 1).map(([, path]) => path) };
}
