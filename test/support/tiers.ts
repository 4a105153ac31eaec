/**
 * The tiers of tests. The scripts of package.json choose one with TEST_TIER.
 *
 * The gate is what CI runs for each change, in two parts: `core` is `npm test`, and `rest` has all other files. `all`
 * runs every night. It adds the tests that are tagged as nightly, and takes more runs of each property and more kills.
 */
import type { TestOptions } from 'vitest';

export const TIER = process.env['TEST_TIER'] ?? 'all';
export const IS_NIGHTLY = TIER === 'all';

/**
 * Only `all` runs a test with this tag. It repeats what a test of the gate checks: in a further variant, with another
 * kind of server, at full size, or under further faults. Or it checks the packaging, the checkers or the examples of a
 * guide. No mutant may depend on it.
 */
export const NIGHTLY_TAG = 'nightly';

/** Adds the tag to the options of a test or a suite. */
export function nightly(options: TestOptions = {}): TestOptions {
  return { ...options, tags: [options.tags ?? [], NIGHTLY_TAG].flat() };
}

/** For a test that a loop defines several times, of which the gate needs only some. */
export function nightlyUnless(isInGate: boolean): TestOptions {
  return isInGate ? {} : nightly();
}

/** The gate takes the first cases of a table, and `all` also their further variants. The constraint infers tuples. */
export function casesOfTier<Case extends [unknown] | NonNullable<unknown>>(
  cases: readonly Case[],
  countInGate = 1,
): readonly Case[] {
  return IS_NIGHTLY ? cases : cases.slice(0, countInGate);
}

/**
 * A test that starts a process or uses the build has this tag, and only a run with such a test builds (build.ts).
 * process-guard.ts fails a test whose tag is wrong.
 */
export const PROCESS_TAG = 'process';

/** As the first line of a file, it tags all its tests. */
export const MODULE_TAG = `// @module-tag ${PROCESS_TAG}`;

/** The core tier must pass within five minutes on two cores, without root and with nothing but Node.js. */
export const CORE_FILES: readonly string[] = [
  // These test Raft, the replicated state and the daemon, alone and in the simulator.
  'test/raft/core/',
  'test/scenarios/',
  'test/state/',
  'test/leader/',
  'test/worker/core/',
  'test/node/core/',
  'test/sim/sim.test.ts',
  // These test what a node stores, sends and answers.
  'test/raft/store/',
  'test/protocol/wire/',
  'test/golden/golden.test.ts',
  'test/http/jobs.test.ts',
  'test/http/verify.test.ts',
  // These start real clusters of three nodes, and kill the leader or a worker.
  'test/cluster/client-and-master.test.ts',
  'test/cluster/lost-leader.test.ts',
  'test/cluster/lost-worker.test.ts',
  // These call `polaris run`.
  'test/run/lists.test.ts',
  'test/cli/run/signals.test.ts',
  // These check the rules of the source and the links of the docs.
  'test/tidy.test.ts',
  'test/docs/links.test.ts',
];

/** How many runs, rounds, kills or rows of a slow test this tier takes: the gate a quarter. */
export function runsOfTier(count: number): number {
  return IS_NIGHTLY ? count : Math.ceil(count / 4);
}

/** The gate runs the simulator with the seeds from 1 to this one. */
export const GATE_SEEDS = 25;
