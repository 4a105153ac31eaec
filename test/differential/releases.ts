/**
 * The releases that stories are played against, and the changes by which the present build may differ from each.
 */
import { differingFields, type Mismatch } from './comparison.ts';
import { isRefused } from './ledger.ts';
import { findFaults } from './oracle.ts';
import type { Observation } from './player.ts';
import { FIRST_PLOT_SEED, isReplaySeed } from './plots.ts';
import { type Edit, isLoop, type Story } from './story.ts';
import { VALUE_RULES } from './values.ts';

export interface Change {
  readonly name: string;
  /** The story of this seed shows the change. */
  readonly seed?: number;
  /** @param ofRelease is what the release did in the whole story */
  readonly explains: (mismatch: Mismatch, ofRelease: readonly Observation[]) => boolean;
}

/** A wrong result of a release. The oracle must find it there, which proves that the stories can reach it. */
export interface KnownFault {
  readonly name: string;
  readonly rule: string;
  /** The story of each seed shows the fault, each in another front end or style. */
  readonly seeds: readonly number[];
}

export interface Release {
  /** Returns false if the story needs a feature that the release lacks. */
  readonly canPlay: (story: Story) => boolean;
  readonly changes: readonly Change[];
  readonly faults?: readonly KnownFault[];
}

function commandsUntil({ story, position }: Mismatch): Story['commands'] {
  return story.commands.slice(0, position + 1);
}

function hasEdit(mismatch: Mismatch, ...edits: readonly Edit[]): boolean {
  return commandsUntil(mismatch).some((command) => command.edits.some((edit) => edits.includes(edit)));
}

/** Returns true if the present build skips rows that the release ran, or continues where the release refused. */
function keepsMore(mismatch: Mismatch): boolean {
  const { command, released, present } = mismatch;
  return callsFewer(mismatch) || (isRefused(released) && present.called.length < command.rows.length);
}

function callsFewer({ released, present }: Mismatch): boolean {
  return present.called.length < released.called.length && present.called.every((row) => released.called.includes(row));
}

/** Whether the builds differ only in the rows of the call during which the command was killed. */
function differsInHeldCall(mismatch: Mismatch): boolean {
  const { command, released, present } = mismatch;
  if (command.killPosition === null || String(differingFields(mismatch)) !== 'called') return false;
  const before = command.rows.slice(0, command.killPosition).map(({ id, text }) => `${id}:${text}`);
  return before.every((row) => released.called.includes(row) === present.called.includes(row));
}

/** Wrong calls leave another state behind. A wrong answer may only lack a name, so it excuses no later command. */
const BREAKS_RULE: Change = {
  name: 'the release breaks a rule of the oracle',
  explains: ({ story, position }, ofRelease) =>
    findFaults(story, ofRelease.slice(0, position + 1)).some(
      (fault) => fault.position === position || !(fault.rule in VALUE_RULES),
    ),
};

const UNNAMED: keyof typeof VALUE_RULES = 'an answer is right, or the last line names the difference';

const FAULTS_OF_VERSION_11: readonly KnownFault[] = [
  {
    name: 'a nightly map with another --out replays the prices of the first night',
    rule: 'a finished map runs again after another unread field',
    seeds: [2_380],
  },
  { name: 'an unread field that has changed is not named', rule: UNNAMED, seeds: [2_035, 2_065, 2_104] },
  { name: 'the rows of a test key never reach the live account', rule: UNNAMED, seeds: [2_001, 2_108, 2_142, 2_352] },
  { name: 'a renewed key is not named', rule: UNNAMED, seeds: [2_040, 2_077] },
  {
    name: 'an output file with a new name lacks the done rows',
    rule: 'the output file has each row, or the last line names it',
    seeds: [2_044, 2_184, 2_220],
  },
  { name: 'older data at the same path is no change', rule: UNNAMED, seeds: [2_050, 2_084, 2_119, 2_186] },
  { name: 'a faithful copy is refused', rule: 'an unfinished record is found', seeds: [2_055] },
  { name: 'a standing amend does not name the variable', rule: UNNAMED, seeds: [2_023, 2_057, 2_304] },
  {
    name: 'reuse goes back to the old model after an interrupted rerun',
    rule: 'reuse never goes back to an older answer',
    seeds: [2_025, 2_027, 2_130, 3_253],
  },
];

/** docs/reference/releases.md lists these changes. */
const SINCE_VERSION_12: readonly Change[] = [
  {
    name: 'reuse runs the rows with newer answers again',
    explains: ({ command, present }) => command.flags.includes('reuse') && /have older answers/.test(present.stderr),
  },
];

const SINCE_VERSION_11: readonly Change[] = [
  {
    name: 'reuse keeps the answers of an interrupted job, or is refused',
    explains(mismatch, ofRelease) {
      const { command, position, present } = mismatch;
      const wasInterrupted = position > 1 && ofRelease[position - 1]?.exit === 'killed';
      const hasOtherAnswers = hasEdit(mismatch, 'variable', 'price');
      return command.flags.includes('reuse') && wasInterrupted && hasOtherAnswers && isRefused(present);
    },
  },
  {
    name: 'a map whose script has ended well runs again in a requeued job',
    seed: 940_135,
    explains({ command, position, story, released, present }, ofRelease) {
      const hasEndedWell = story.frontEnd === 'map' && ofRelease[position - 1]?.exit === 0;
      const runsAgain = released.called.length === 0 && present.called.length === command.rows.length;
      return hasEndedWell && command.edits.includes('requeue') && runsAgain;
    },
  },
  {
    name: 'a copy of the whole project continues',
    seed: 7_059,
    explains: (mismatch) => mismatch.command.steps.some((step) => step.startsWith('cp ')) && keepsMore(mismatch),
  },
  {
    name: 'a finished loop whose output has another name runs again without a question',
    seed: 7_085,
    explains({ command, position, story, released, present }) {
      const hasOtherOutput = command.style.sink !== undefined && command.edits.includes('out');
      const wasFinished = story.commands[position - 1]?.failsAtEnd === true;
      return hasOtherOutput && wasFinished && isRefused(released) && present.called.length === command.rows.length;
    },
  },
];

const SINCE_VERSION_10: readonly Change[] = [
  { ...BREAKS_RULE, seed: 1_041 },
  {
    name: 'at-most-once does not repeat the rows of an unfinished start unasked',
    seed: 1_041,
    explains({ command: { flags }, position, released, present }, ofRelease) {
      const begun = ofRelease.slice(0, position).flatMap(({ exit, called }) => (exit === 0 ? [] : called));
      const repeats = ({ called }: Observation) => called.filter((row) => begun.includes(row)).length;
      return flags.includes('at-most-once') && !flags.includes('again') && repeats(present) < repeats(released);
    },
  },
  {
    name: 'a moved folder, or another id from the scheduler, is no change',
    seed: 1_118,
    explains(mismatch) {
      const isMoved = commandsUntil(mismatch).some(({ steps }) => steps.includes('move'));
      return (isMoved || hasEdit(mismatch, 'requeue')) && keepsMore(mismatch);
    },
  },
  {
    name: 'amend accepts another variable',
    explains: (mismatch) =>
      mismatch.command.flags.includes('amend') && hasEdit(mismatch, 'variable') && keepsMore(mismatch),
  },
  {
    name: 'an unfinished record outlasts a spot check',
    seed: 1_033,
    explains(mismatch) {
      const { story, position, released, present } = mismatch;
      const hadSpotCheck = story.commands.slice(0, position).some(({ isSpotCheck }) => isSpotCheck);
      // The release may have kept the rows of the spot check, which the present build runs again.
      return (
        hadSpotCheck && (keepsMore(mismatch) || (!isRefused(present) && present.called.length < released.called.length))
      );
    },
  },
  {
    name: 'reuse takes the rows of the job before an interrupted one',
    seed: 1_015,
    explains(mismatch, ofRelease) {
      const wasInterrupted = ofRelease.slice(1, mismatch.position).some(({ exit }) => exit === 'killed');
      return mismatch.command.flags.includes('reuse') && wasInterrupted && callsFewer(mismatch);
    },
  },
  {
    name: 'reuse is refused under any name of the input if the latest at-most-once job was removed',
    seed: 1_215,
    explains(mismatch) {
      const { command, present } = mismatch;
      const needsRows = command.flags.includes('reuse') && command.flags.includes('at-most-once');
      return needsRows && hasEdit(mismatch, 'rename input') && present.stderr.includes('RUN_REMOVED');
    },
  },
];

const SINCE_VERSION_9: readonly Change[] = [
  {
    name: 'after reuse or a retry, a function that takes a context gets consecutive rows in a chunk',
    seed: 492,
    explains: (mismatch) =>
      mismatch.story.frontEnd === 'chunks' &&
      mismatch.position > 0 &&
      (String(differingFields(mismatch)) === 'stdout' || differsInHeldCall(mismatch)),
  },
];

const SINCE_VERSION_8: readonly Change[] = [
  {
    name: '--amend keeps the done rows of a finished job after a change of code',
    seed: 512,
    explains: (mismatch) =>
      mismatch.command.flags.includes('amend') && hasEdit(mismatch, 'code', 'data') && callsFewer(mismatch),
  },
  {
    name: 'a stale result exits with 3',
    seed: 588,
    explains: (mismatch) =>
      hasEdit(mismatch, 'code', 'data') && String(differingFields(mismatch)) === 'exit' && mismatch.present.exit === 3,
  },
  {
    name: 'the deletion of an unfinished row, or the edit of a comment, no longer runs all rows',
    seed: 148,
    explains: (mismatch) => hasEdit(mismatch, 'delete bad rows', 'delete a row', 'comment') && callsFewer(mismatch),
  },
];

export const RELEASES: Readonly<Record<string, Release>> = {
  c9c8a9aa: { canPlay: () => true, changes: [BREAKS_RULE, ...SINCE_VERSION_12] },
  '3bb0646e': {
    canPlay: () => true,
    changes: [{ ...BREAKS_RULE, seed: 2_380 }, ...SINCE_VERSION_11, ...SINCE_VERSION_12],
    faults: FAULTS_OF_VERSION_11,
  },
  df2a3bde: {
    canPlay: ({ seed }) => !isReplaySeed(seed),
    changes: [...SINCE_VERSION_10, ...SINCE_VERSION_11, ...SINCE_VERSION_12],
  },
  dd1764ae: {
    canPlay: ({ seed }) => !isReplaySeed(seed),
    changes: [...SINCE_VERSION_9, ...SINCE_VERSION_10, ...SINCE_VERSION_11, ...SINCE_VERSION_12],
  },
  '54b2acac': {
    canPlay: ({ seed, frontEnd, commands }) =>
      seed < FIRST_PLOT_SEED && !isLoop(frontEnd) && commands.every(({ flags }) => !flags.includes('run-name')),
    changes: [...SINCE_VERSION_8, ...SINCE_VERSION_10, ...SINCE_VERSION_11, ...SINCE_VERSION_12],
  },
};
