/**
 * The releases that stories are played against, and the changes by which the present build may differ from each.
 */
import type { Mismatch } from './comparison.ts';
import type { Story } from './story.ts';

export interface Change {
  readonly name: string;
  /** The story of this seed shows the change. */
  readonly seed: number;
  readonly explains: (mismatch: Mismatch) => boolean;
}

export interface Release {
  /** Returns false if the story needs a feature that the release lacks. */
  readonly canPlay: (story: Story) => boolean;
  readonly changes: readonly Change[];
}

export const RELEASES: Readonly<Record<string, Release>> = {
  dd1764ae: { canPlay: () => true, changes: [] },
  '54b2acac': {
    canPlay: ({ frontEnd, commands }) =>
      frontEnd !== 'resumable' && frontEnd !== 'loop' && commands.every(({ flags }) => !flags.includes('run-name')),
    changes: [],
  },
};
