/**
 * A few stories, with each front end. `npm run stories` plays many.
 */
import { describe, expect, onTestFinished, test } from 'vitest';
import { LAST_RELEASE } from '../proof/release.ts';
import { takeDatabase } from '../support/databases.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import { findFault } from './oracle.ts';
import { play, type Supplies } from './player.ts';
import { beginsUnfinished, generateStory } from './plots.ts';
import { FREE_FRONT_ENDS, type Story } from './story.ts';

/** Each of these stories has a kill, an edit and --amend. */
const STORIES = [168, 12, 20, 71, 165, 472, 842].map(generateStory);

const SUPPLIES: Supplies = {
  async createDatabase() {
    const database = await takeDatabase();
    onTestFinished(database.release);
    return database.url;
  },
  release: () => String(process.env['RELEASE']),
};

async function expectNoFault(story: Story): Promise<void> {
  expect(findFault(story, await play(story, SUPPLIES))).toBeNull();
}

test('the fixed stories cover each front end of the free stories, and a seed always gives the same story', () => {
  expect(STORIES.map(({ frontEnd }) => frontEnd).sort()).toEqual(FREE_FRONT_ENDS.toSorted());
  expect(STORIES.map(({ seed }) => generateStory(seed))).toEqual(STORIES);
});

describe('by the oracle', needs('python3', 'curl'), () => {
  test.each([
    ['reuse accepts an uncertain row that the job before the interrupted one has done', 1_079],
    ['a map returns to its own job after a spot check has taken that over', 1_091],
    ['the proof admits the repeats of a finished job whose rows it reuses', 1_176],
    ['a client keeps its uncertain row after a cancel', 2_006],
  ])('%s', nightly(), (_, seed) => expectNoFault(generateStory(seed)));

  test.each([
    ['a map with reuse accepts again', 512_654_010],
    ['a forgotten --reuse finds the job over a file of another name', 512_654_029],
  ])('%s', (_, seed) => expectNoFault(generateStory(seed)));
});

describe(
  `with ${LAST_RELEASE} for an unfinished first command`,
  needs('release', 'python3', 'curl', 'postgres'),
  () => {
    test.each(STORIES)('$frontEnd has no fault in the story of seed $seed', nightly(), (story) =>
      expectNoFault({ ...story, beginsWithRelease: beginsUnfinished(story) }),
    );

    test('an http job keeps the sorted columns of the job whose rows it reuses', () =>
      expectNoFault(generateStory(512_654_137)));
  },
);
