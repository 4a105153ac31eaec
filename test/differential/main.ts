/**
 * Plays generated stories with the present build. The oracle judges each of them.
 *
 *   npm run stories -- [--stories 200] [--from 2000] [--front-end NAME] [--verbose]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import pg from 'pg';
import { startPostgres } from '../../chaos/servers.ts';
import { installRelease, LAST_RELEASE } from '../proof/release.ts';
import { findFault } from './oracle.ts';
import { type Observation, play } from './player.ts';
import { FIRST_REPLAY_SEED, generateStory } from './plots.ts';
import { describeCommand, describeStory, FRONT_END_NAMES, type Story } from './story.ts';

/** The number of stories that are played at once: one per core of a small machine. */
const LANES = 2;

const { values: flags } = parseArgs({
  options: {
    stories: { type: 'string', default: '200' },
    from: { type: 'string', default: String(FIRST_REPLAY_SEED) },
    'front-end': { type: 'string' },
    verbose: { type: 'boolean', default: false },
  },
});

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

function isWanted({ frontEnd }: Story): boolean {
  return frontEnd === (flags['front-end'] ?? frontEnd);
}

/** Returns true if all stories pass. A story that throws does not stop the others. */
async function checkAll(): Promise<boolean> {
  const seeds = Array.from({ length: Number(flags.stories) }, (_, at) => Number(flags.from) + at);
  const stories = seeds.map(generateStory).filter(isWanted);
  const left = stories.values();
  const failed: number[] = [];
  const lane = async (): Promise<void> => {
    for (const story of left) {
      const hasPassed = await passes(story).catch((thrown) => print(`${describeStory(story)}: ${thrown}`));
      if (hasPassed !== true) failed.push(story.seed);
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  const printCount = (what: string, some: readonly Story[]) =>
    print(`${some.filter(({ seed }) => !failed.includes(seed)).length} of ${some.length} ${what}`);
  for (const name of FRONT_END_NAMES)
    printCount(
      `with ${name}`,
      stories.filter(({ frontEnd }) => frontEnd === name),
    );
  printCount(
    'begun by the last release',
    stories.filter(({ beginsWithRelease }) => beginsWithRelease),
  );
  printCount('stories pass', stories);
  if (failed.length > 0) print(`Failed seeds: ${failed.join(' ')}`);
  return stories.length > 0 && failed.length === 0;
}

/** Returns true if the story has no fault, and otherwise prints it. */
function judge(story: Story, observations: readonly Observation[]): boolean {
  const fault = findFault(story, observations);
  if (fault === null && !flags.verbose) return true;
  const verdict = fault === null ? 'no fault' : `command ${fault.position + 1} breaks "${fault.rule}": ${fault.text}`;
  print(`${describeStory(story)}: ${verdict}`);
  for (const [at, { exit, calls, stderr }] of observations.entries()) {
    print(`  ${at + 1}. ${describeCommand(story.commands[at]!)} → exit ${exit}, ${calls.length} calls`);
    for (const line of stderr
      .trimEnd()
      .split('\n')
      .slice(flags.verbose ? 0 : -1))
      print(`       ${line}`);
  }
  return fault === null;
}

async function passes(story: Story): Promise<boolean> {
  return judge(story, await play(story, { createDatabase, release: () => release }));
}

async function createDatabase(): Promise<string> {
  const name = `story_${++databases}`;
  await admin.query(`CREATE DATABASE ${name}`);
  return new URL(name, server.url).href;
}

const release = process.env['RELEASE'] ?? installRelease(LAST_RELEASE);
const dir = mkdtempSync(join(tmpdir(), 'polaris-stories-'));
const server = await startPostgres(dir);
const admin = new pg.Pool({ connectionString: server.url, max: 1 });
let databases = 0;
try {
  process.exitCode = (await checkAll()) ? 0 : 1;
} finally {
  await admin.end();
  await server.stop();
  rmSync(dir, { recursive: true, force: true });
}
