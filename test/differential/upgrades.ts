/**
 * Stories in which a release leaves a run unfinished, and the present build repeats the command.
 */
import { type Fault, findFault } from './oracle.ts';
import type { Observation } from './player.ts';
import {
  type Command,
  FEW_ROWS,
  FRONT_END_NAMES,
  type FrontEndName,
  firstFiles,
  isLoop,
  isScript,
  plainCommand,
  type Story,
  type Style,
} from './story.ts';

const OPENINGS: readonly Partial<Command>[] = [
  { killPosition: 6 },
  { failingId: 5, flags: ['run-name'] },
  { failingId: 5, flags: ['at-most-once'] },
];

/** A release may have recorded less about these than the present build does. */
function stylesOf(frontEnd: FrontEndName): readonly Style[] {
  const dataFolder = isLoop(frontEnd) || frontEnd === 'program' ? '..' : 'tables';
  if (!isScript(frontEnd)) return frontEnd === 'program' || frontEnd === 'function' ? [{ dataFolder }] : [];
  return [
    { settings: 'variables', sink: 'stream', key: 'variable' },
    { settings: 'arguments', key: 'constant', dataFolder },
  ];
}

/** These stories are not generated, so their seeds only number them. */
export const UPGRADES: readonly Story[] = FRONT_END_NAMES.flatMap((frontEnd) =>
  [...OPENINGS, ...stylesOf(frontEnd).map((style): Partial<Command> => ({ failingId: 5, style }))].map((opening) => {
    const command = { ...plainCommand(firstFiles(FEW_ROWS, null, opening.style)), flags: opening.flags ?? [] };
    return { frontEnd, commands: [{ ...command, ...opening }, command] };
  }),
).map((story, seed) => ({ ...story, seed }));

/** Beyond the rules of the oracle, the present build must give the answers of both builds, and see no change. */
export function findUpgradeFault(story: Story, observations: readonly Observation[]): Fault | null {
  const [released, present] = observations as readonly [Observation, Observation];
  const answers = present.stdout.replaceAll(':', ' ');
  const isPrinted = (row: string) => new RegExp(`\\b${row.replace(':', ' ')}\\b`).test(answers);
  const done = observations.flatMap(({ calls }) => calls).filter(({ outcome }) => outcome === 'done');
  const mayBeUncertain = story.commands[0]!.flags.includes('at-most-once');
  const text = [
    released.exit === 0 && 'the release has finished the run',
    present.exit !== 0 && !mayBeUncertain && `the exit code is ${present.exit}`,
    present.stderr.includes('Mixed') && 'the result is called mixed',
    story.frontEnd !== 'backfill' && !done.every(({ row }) => isPrinted(row)) && 'an answer is missing',
  ].find((one) => one !== false);
  return (
    findFault(story, observations) ?? (text === undefined ? null : { position: 1, rule: 'the run continues', text })
  );
}
