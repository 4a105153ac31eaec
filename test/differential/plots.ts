/**
 * A plot is the outline of a story in which Polaris could forget done rows, or replay answers that have become wrong.
 * Independent choices would seldom give one, since it takes several in a certain order. The seed adds random edits,
 * steps and flags to each scene of the plot.
 */
import { createPrng, type Prng } from '../../src/base/prng.ts';
import {
  applyEdits,
  BAD,
  CHUNK_ROWS,
  type Command,
  type Edit,
  FEW_ROWS,
  type Flag,
  FRONT_END_NAMES,
  type FrontEndName,
  firstFiles,
  generateFreeStory,
  isLoop,
  isScript,
  pick,
  pickSome,
  type Step,
  type Story,
  type Style,
} from './story.ts';

/** All lower seeds give free stories, so that a new plot does not change those that tests name. */
export const FIRST_PLOT_SEED = 1_000;
/** From this seed on, some stories follow REPLAY_PLOTS, use `client`, or begin with the last release. */
export const FIRST_REPLAY_SEED = 2_000;
const FREE_SHARE = 0.15;
const REPLAY_SHARE = 0.5;
/** The share of the stories with an unfinished first command in which the last release plays it. */
const RELEASE_SHARE = 0.35;
const PYTHON_SHARE = 0.5;

type Chances<T extends string> = Partial<Record<T, number>>;

/** The chances for one command. */
interface Scene {
  readonly edits?: Chances<Edit>;
  readonly steps?: Chances<Step>;
  readonly flags?: Chances<Flag>;
  readonly kill?: number;
  readonly isSpotCheck?: true;
}

interface Plot {
  /** How the first command may end. A `bad row` fails until it is repaired, and an `outage` fails a row once. */
  readonly openings: readonly ('success' | 'bad row' | 'outage' | 'kill' | 'failure at the end')[];
  /** The chances of flags that all commands have. */
  readonly flags?: Chances<Flag>;
  readonly scenes: readonly Scene[];
}

interface ReplayPlot extends Plot {
  /** The front ends that can play the plot, and the styles from which the seed picks for each. */
  readonly styles: Partial<Record<FrontEndName, readonly Style[]>>;
}

const UNFINISHED = ['bad row', 'outage', 'kill'] as const;
const STANDING_FLAGS: Chances<Flag> = { reuse: 0.12, 'run-name': 0.12, 'at-most-once': 0.4 };
const NOISE = {
  edits: {
    repair: 0.4,
    append: 0.04,
    'delete a row': 0.04,
    code: 0.04,
    variable: 0.05,
    requeue: 0.1,
    'rename input': 0.1,
  },
  steps: { move: 0.1, 'clean up': 0.1 },
  flags: { amend: 0.1, reuse: 0.05, again: 0.03 },
} as const satisfies Scene;

const PLOTS: Readonly<Record<string, Plot>> = {
  'a spot check': {
    openings: UNFINISHED,
    scenes: [{ isSpotCheck: true }, { steps: { 'clean up': 0.3 }, flags: { amend: 0.4 } }],
  },
  'a spot check of a fix': {
    openings: ['bad row', 'outage'],
    scenes: [{ isSpotCheck: true, edits: { repair: 1, code: 0.6 } }, { flags: { amend: 0.7 } }],
  },
  'a corrected mailing': {
    openings: ['bad row'],
    flags: { 'at-most-once': 1 },
    scenes: [{ edits: { repair: 1, append: 0.7, reverse: 0.4 } }, { flags: { reuse: 0.5 } }],
  },
  'a moved folder': { openings: UNFINISHED, scenes: [{ steps: { move: 1 } }] },
  'another environment': {
    openings: UNFINISHED,
    scenes: [{ edits: { variable: 0.6, requeue: 0.7 }, flags: { amend: 0.5 } }],
  },
  'a cancel': { openings: ['kill'], scenes: [{ steps: { cancel: 1 }, edits: { append: 0.5 }, flags: { amend: 0.3 } }] },
  'a forgotten flag': {
    openings: ['success'],
    scenes: [
      { edits: { append: 1 }, kill: 0.7 },
      { steps: { cancel: 0.2 }, flags: { reuse: 1 } },
    ],
  },
  'a clean-up': {
    openings: ['success', 'success', 'bad row'],
    flags: { 'at-most-once': 0.8, reuse: 0.6 },
    scenes: [{ steps: { 'clean up': 1, 'remove all': 0.25 }, edits: { append: 0.6, 'rename input': 0.6 } }],
  },
};

const PLAIN: readonly Style[] = [{}];
const SETTINGS: readonly Style[] = [{ settings: 'arguments' }, { settings: 'variables' }];
const KEYS: readonly Style[] = [{ key: 'variable' }, { key: 'constant' }];
const SINKS: readonly Style[] = [
  { settings: 'variables', sink: 'stream' },
  { settings: 'variables', sink: 'descriptor' },
];
const DATA_INSIDE: readonly Style[] = [{}, { dataFolder: 'tables' }];
const DATA_ANYWHERE: readonly Style[] = [...DATA_INSIDE, { dataFolder: '..' }, { dataFolder: '..' }];
/** A function that Polaris runs has its files tracked only within the working directory. */
const DATA_READERS = {
  program: DATA_ANYWHERE,
  function: DATA_INSIDE,
  map: DATA_INSIDE,
  resumable: DATA_ANYWHERE,
  loop: DATA_ANYWHERE,
};
/** At-most-once work is mostly refused after a change, so it replays few answers. */
const REPLAY_FLAGS: Chances<Flag> = { 'at-most-once': 0.15 };

function inScripts(styles: readonly Style[]): ReplayPlot['styles'] {
  return { map: styles, resumable: styles, loop: styles };
}

const EVERYWHERE: ReplayPlot['styles'] = Object.fromEntries(FRONT_END_NAMES.map((name) => [name, PLAIN]));

const REPLAY_PLOTS: Readonly<Record<string, ReplayPlot>> = {
  'a nightly command': {
    styles: EVERYWHERE,
    openings: ['success', 'success', 'outage', 'kill'],
    flags: { 'at-most-once': 0.3 },
    scenes: [{ edits: { price: 1 }, kill: 0.2 }, { edits: { price: 1 } }, { edits: { price: 1 } }],
  },
  'an edit in the middle': {
    styles: { ...EVERYWHERE, program: [{ namesModel: true }] },
    openings: UNFINISHED,
    scenes: [{ edits: { code: 0.5, data: 0.4, variable: 0.4 } }, { flags: { amend: 0.6, again: 0.3 } }, {}],
  },
  'a late name': {
    styles: { program: PLAIN, function: PLAIN, http: PLAIN, backfill: PLAIN, map: PLAIN, client: PLAIN },
    openings: ['success', 'success', 'outage'],
    flags: { reuse: 0, 'run-name': 0, 'at-most-once': 0.5 },
    scenes: [{ edits: { price: 1 }, flags: { 'run-name': 1 } }, { flags: { 'run-name': 1 } }],
  },
  'the next night': {
    styles: inScripts(SETTINGS),
    openings: ['success', 'success', 'failure at the end'],
    flags: { 'run-name': 0.3 },
    scenes: [{ edits: { out: 1, price: 1 } }, { edits: { out: 0.5, price: 1 } }],
  },
  'another unread field': {
    styles: inScripts(SETTINGS),
    openings: UNFINISHED,
    scenes: [{ edits: { out: 1, price: 1 }, flags: { amend: 0.3 } }, { edits: { out: 0.7, price: 1 } }],
  },
  'a live key': {
    styles: { ...inScripts(KEYS), http: [{ key: 'constant' }] },
    openings: [...UNFINISHED, 'success'],
    scenes: [{ edits: { 'live key': 1 } }, { flags: { amend: 0.4, again: 0.3 } }],
  },
  'a renewed key': {
    styles: inScripts(KEYS),
    openings: UNFINISHED,
    scenes: [{ edits: { 'renew key': 1, price: 0.7 } }],
  },
  'a new output file': {
    // The workers of a map lack the script's command line, so they cannot open a file that it names.
    styles: { ...inScripts([...SINKS, ...SINKS, { settings: 'arguments', sink: 'stream' }]), map: SINKS },
    openings: [...UNFINISHED, 'failure at the end'],
    scenes: [{ edits: { out: 0.85 } }, { flags: { amend: 0.4, again: 0.3 } }],
  },
  'older data': {
    styles: DATA_READERS,
    openings: [...UNFINISHED, 'failure at the end'],
    scenes: [{ steps: { 'cp -a': 0.3 }, edits: { 'older data': 1 } }, { flags: { amend: 0.4, again: 0.3 } }],
  },
  'a faithful copy': {
    styles: DATA_READERS,
    openings: UNFINISHED,
    scenes: [{ steps: { 'cp -a': 1, 'cp -r': 0.3 } }],
  },
  'a standing amend': {
    styles: { ...inScripts(PLAIN), program: [{ namesModel: true }] },
    openings: [...UNFINISHED, 'failure at the end', 'failure at the end'],
    flags: { amend: 1 },
    scenes: [{ edits: { variable: 1 }, kill: 0.2 }, { edits: { variable: 0.4 } }],
  },
  'an interrupted rerun': {
    styles: { program: PLAIN, function: PLAIN, chunks: PLAIN, http: PLAIN, map: PLAIN, client: PLAIN },
    openings: ['success'],
    flags: { reuse: 0, 'run-name': 0 },
    scenes: [
      { edits: { append: 1, variable: 0.7, price: 1 }, kill: 1 },
      { edits: { append: 0.7 }, flags: { reuse: 1 } },
    ],
  },
};

const REPLAYS = Object.values(REPLAY_PLOTS).flatMap((plot) =>
  FRONT_END_NAMES.flatMap((frontEnd) => (frontEnd in plot.styles ? [{ plot, frontEnd }] : [])),
);

export function isReplaySeed(seed: number, prng = createPrng(seed).fork()): boolean {
  return seed >= FIRST_REPLAY_SEED && prng.chance(REPLAY_SHARE);
}

export function generateStory(seed: number): Story {
  const prng = createPrng(seed).fork();
  const story = chooseStory(seed, prng);
  const beginsWithRelease = seed >= FIRST_REPLAY_SEED && beginsUnfinished(story) && prng.chance(RELEASE_SHARE);
  const inPython = story.frontEnd === 'client' && prng.chance(PYTHON_SHARE);
  const commands = story.commands.map((one) => (inPython ? { ...one, style: { ...one.style, inPython } } : one));
  return { ...story, commands, beginsWithRelease };
}

/** The job of a killed client runs to its end. */
export function beginsUnfinished({ frontEnd, commands }: Story): boolean {
  const { rows, failingId, killPosition } = commands[0]!;
  return (
    failingId !== null || rows.some(({ text }) => text === BAD) || (killPosition !== null && frontEnd !== 'client')
  );
}

/** Consecutive seeds take the front ends in turn, and then the next plot. */
function chooseStory(seed: number, prng: Prng): Story {
  if (isReplaySeed(seed, prng)) {
    const { plot, frontEnd } = REPLAYS[seed % REPLAYS.length]!;
    const flags = { ...REPLAY_FLAGS, ...plot.flags };
    const commands = followPlot({ ...plot, flags }, frontEnd, pick(prng, plot.styles[frontEnd]!), prng);
    return { seed, frontEnd, commands };
  }
  if (seed < FIRST_PLOT_SEED || prng.chance(FREE_SHARE)) return generateFreeStory(seed);
  const names = FRONT_END_NAMES.filter((name) => name !== 'client' || seed >= FIRST_REPLAY_SEED);
  const frontEnd = names[seed % names.length]!;
  const plots = Object.values(PLOTS);
  const plot = plots[Math.floor(seed / names.length) % plots.length]!;
  return { seed, frontEnd, commands: followPlot(plot, frontEnd, {}, prng) };
}

function followPlot(plot: Plot, frontEnd: FrontEndName, style: Style, prng: Prng): readonly Command[] {
  const standingFlags = pickSome(prng, { ...STANDING_FLAGS, ...plot.flags });
  const opening = pick(prng, plot.openings);
  // At least one call precedes that of the faulty row.
  const faultyId = prng.integer(CHUNK_ROWS + 1, FEW_ROWS);
  const checkedIds = pick(prng, [[faultyId], [faultyId], [1, 2], [1, faultyId]]);
  let files = firstFiles(FEW_ROWS, opening === 'bad row' ? faultyId : null, style);

  const scenes: readonly Scene[] = [{ kill: Number(opening === 'kill') }, ...plot.scenes];
  const commands = scenes.map((scene, at): Omit<Command, 'commitsEachCall'> => {
    const noise: Scene = at === 0 ? {} : NOISE;
    const edits = pickSome(prng, { ...noise.edits, ...scene.edits });
    files = applyEdits(files, edits, prng);
    const ownFlags = pickSome(prng, { ...noise.flags, ...scene.flags });
    const tried = files.rows.filter(({ id }) => checkedIds.includes(id));
    // A backfill has no spot check, because its input is the whole table.
    const isSpotCheck = scene.isSpotCheck === true && tried.length > 0 && frontEnd !== 'backfill';
    const isKilled = prng.chance(scene.kill ?? 0);
    const isAgain = ownFlags.includes('again');
    // `amend` contradicts `again`, and only a loop accepts it without an earlier job.
    const mayAmend = !isAgain && (at > 0 || isLoop(frontEnd));
    const flags = new Set<Flag>([...standingFlags, ...(isAgain ? (['again'] as const) : ownFlags)]);
    return {
      ...files,
      ...(isSpotCheck && { rows: tried }),
      edits,
      steps: pickSome(prng, { cancel: 0, ...noise.steps, ...scene.steps }),
      isSpotCheck,
      flags: [...flags].filter((flag) => flag !== 'amend' || mayAmend),
      parallel: isKilled || prng.chance(0.7) ? 1 : 4,
      failingId: at === 0 && opening === 'outage' ? faultyId : null,
      killPosition: isKilled ? faultyId - 1 : null,
      failsAtEnd: at === 0 && opening === 'failure at the end' && isScript(frontEnd),
    };
  });
  const commitsEachCall = commands.some(({ killPosition }) => killPosition !== null);
  return commands.map((command) => ({ ...command, commitsEachCall }));
}
