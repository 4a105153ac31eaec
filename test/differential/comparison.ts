/**
 * Compares what two builds did in one story.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Observation } from './player.ts';
import { type Command, describeCommand, describeStory, type Story } from './story.ts';

const COMPARED = ['exit', 'stdout', 'called', 'table'] as const;

/**
 * The first command of a story in which the builds differ. Later commands start from different states, so they prove
 * nothing.
 */
export interface Mismatch {
  readonly story: Story;
  readonly position: number;
  readonly command: Command;
  readonly released: Observation;
  readonly present: Observation;
}

export function findMismatch(
  story: Story,
  ofRelease: readonly Observation[],
  ofPresent: readonly Observation[],
): Mismatch | null {
  for (const [position, command] of story.commands.entries()) {
    const mismatch = { story, position, command, released: ofRelease[position]!, present: ofPresent[position]! };
    if (differingFields(mismatch).length > 0) return mismatch;
    // The rows that this kill leaves uncertain depend on the speed of the machine.
    if (mismatch.present.exit === 'killed' && command.flags.includes('at-most-once')) break;
  }
  return null;
}

export function differingFields({ released, present }: Mismatch): readonly (typeof COMPARED)[number][] {
  return COMPARED.filter((field) => !isDeepStrictEqual(released[field], present[field]));
}

export function describeMismatch(mismatch: Mismatch): string {
  const { story, position } = mismatch;
  const commands = story.commands.slice(0, position + 1).map((one, at) => `  ${at + 1}. ${describeCommand(one)}`);
  const builds = (['released', 'present'] as const).flatMap((build) => [
    `  ${build}:`,
    ...differingFields(mismatch).map((field) => `    ${field}: ${JSON.stringify(mismatch[build][field])}`),
    `    last message: ${mismatch[build].stderr.trimEnd().split('\n').at(-1)}`,
  ]);
  return [`${describeStory(story)}: command ${position + 1} differs`, ...commands, ...builds].join('\n');
}
