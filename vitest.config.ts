import './test/support/no-cloud.ts';
import './test/support/own-environment.ts';
import { relative } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { constantImports } from './test/support/constant-imports.ts';
import { LostWorkers } from './test/support/lost-workers.ts';
import { SkipList } from './test/support/skip-list.ts';
import { SlowFiles } from './test/support/slow-files.ts';
import { TEST_FILES, testFilesAt, testFilesWith } from './test/support/test-files.ts';
import { CORE_FILES, IS_NIGHTLY, NIGHTLY_TAG, PROCESS_TAG, TIER } from './test/support/tiers.ts';

/** What takes longest begins first, so that no core is left alone with it in the end. */
const FIRST = [
  'test/sim/sim.test.ts',
  'test/sim/broken.test.ts',
  'test/sim/many-failures.test.ts',
  'test/sim/ended-jobs.test.ts',
  'test/sim/',
  'test/client/python/pytest.test.ts',
  'test/client/testing/',
  'test/chaos/runs.test.ts',
  'test/upgrade/',
  'test/cluster/',
  'test/conformance/',
  'test/differential/',
  'test/jobs/sql/',
  'test/run/',
  'test/cli/run/',
  'test/web/',
  'test/docs/examples.test.ts',
  'test/worker/jobhost/',
  'test/raft/store/',
  'test/data/blobs/',
  'test/http/query/',
  'test/data/duckdb/',
  'test/data/',
  'test/golden/upgrade.test.ts',
  'test/cli/job-init.test.ts',
  'test/base/tls/',
  'test/client/',
  'test/jobs/',
  'test/golden/',
  'test/docs/code.test.ts',
  'test/docs/readme-commands.test.ts',
  'test/chaos/own-job/',
  'test/support/tiers.test.ts',
  'test/jobtype/',
  'test/http/',
  'test/cli/',
  'test/node/core/',
  'test/leader/',
  'test/state/',
].map((entry) => testFilesAt([entry]));
const PROJECTS = ['hot', 'alone', 'sharing'];

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId, project }: TestSpecification): number => {
      const path = relative(import.meta.dirname, moduleId);
      const at = FIRST.findIndex((group) => group.includes(path));
      // A process is shared only by files that follow each other.
      return PROJECTS.indexOf(project.name) * (FIRST.length + 1) + (at < 0 ? FIRST.length : at);
    };
    return (await super.sort(files)).toSorted((one, other) => place(one) - place(other));
  }
}

/**
 * These replace modules. All others share processes and what those have loaded: to start a process and to load it takes
 * as long as half of the tests run. So a helper registers hooks in a function, not when it is loaded.
 */
const REPLACING = testFilesWith((text) => text.includes('\nvi.mock('));
/** This test starts hundreds of threads, and any V8 flag disables the code cache of Node.js in each. */
const WITH_THREADS = testFilesAt(['test/client/testing/check-delivery.test.ts']);
/** These enable the debugger, which reports each script that the process has ever loaded, with its source map. */
const WITH_DEBUGGER = testFilesAt(['test/client/loop/normalized.test.ts', 'test/client/loop/values.test.ts']);
const ALONE = [...REPLACING, ...WITH_THREADS, ...WITH_DEBUGGER];

/**
 * With its defaults, V8 spends a third of the CPU time of a test process in the optimizing compiler and the garbage
 * collector: most code is hot for one file only, and no core is free for their threads. Nodes and job hosts run with
 * the defaults.
 */
const V8_FLAGS = [
  // Later versions of V8 refuse this one.
  ...(process.version.startsWith('v20.') ? ['--interrupt-budget=300000'] : []),
  ...['--no-turbo-inlining', '--no-flush-bytecode', '--single-threaded-gc'],
  ...['--min-semi-space-size=32', '--max-semi-space-size=32', '--initial-old-space-size=1024'],
];
/**
 * The simulator stays hot, so it has no flags. It never waits, and each further process would load and optimize it
 * again.
 */
const HOT = testFilesAt(['test/sim/']);

/**
 * Most other tests wait for processes: four files at once keep two cores busy. With more, slow cores starve Raft's
 * leaders. The files of the nightly tier start more processes each.
 */
const AFTER_HOT = { maxWorkers: IS_NIGHTLY ? 3 : 4, sequence: { groupOrder: 1 } };
/** The core tier has one file of the simulator, which would leave a core idle if it ran before the others. */
const HOT_SCHEDULE = TIER === 'core' ? AFTER_HOT : { maxWorkers: 2 };

function filesOutsideTier(): string[] {
  const core = testFilesAt(CORE_FILES);
  switch (TIER) {
    case 'all':
    case 'gate':
      return [];
    case 'core':
      return TEST_FILES.filter((file) => !core.includes(file));
    case 'rest':
      return core;
    default:
      throw new Error(`TEST_TIER must be all, gate, core or rest, not "${TIER}"`);
  }
}

export default defineConfig({
  plugins: [constantImports],
  test: {
    tags: [
      { name: PROCESS_TAG, description: 'starts a process or uses the build' },
      { name: NIGHTLY_TAG, description: 'repeats what the gate checks' },
    ],
    tagsFilter: IS_NIGHTLY ? [] : [`!${NIGHTLY_TAG}`],
    exclude: filesOutsideTier(),
    globalSetup: ['test/support/build.ts'],
    setupFiles: [
      'test/support/own-folder.ts',
      'test/support/own-signals.ts',
      'test/support/process-guard.ts',
      'test/support/seeded.ts',
      'test/support/same-bytes.ts',
      'test/support/checked-answers.ts',
    ],
    reporters: ['default', new LostWorkers(), new SlowFiles(), new SkipList()],
    pool: 'forks',
    // Otherwise each project transforms the same modules again, in both parts of the gate and for each mutant.
    experimental: { fsModuleCache: !IS_NIGHTLY },
    // Otherwise each use of a package or of a module of Node.js goes through a Proxy.
    deps: { interopDefault: false },
    sequence: { sequencer: LongestFirst },
    // Far above what anything takes: a test that hangs is ended, a slow machine fails nothing. Longer than two waits of
    // a LocalCluster, so that it ends with the name of the wait.
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 120_000, interval: 20 } },
    projects: [
      { extends: true, test: { name: 'hot', include: HOT, isolate: false, ...HOT_SCHEDULE } },
      { extends: true, test: { name: 'alone', include: ALONE, ...AFTER_HOT } },
      {
        extends: true,
        test: {
          name: 'sharing',
          include: ['test/**/*.test.ts'],
          exclude: [...HOT, ...ALONE],
          isolate: false,
          execArgv: V8_FLAGS,
          ...AFTER_HOT,
        },
      },
    ],
  },
});
