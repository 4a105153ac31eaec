import './test/support/no-cloud.ts';
import { relative } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { constantImports } from './test/support/constant-imports.ts';
import { LostWorkers } from './test/support/lost-workers.ts';

// To read the certificates costs every Node.js process 40 ms of CPU time, and no test leaves this machine.
delete process.env['NODE_EXTRA_CA_CERTS'];

/** What takes longest begins first, so that no core is left alone with it in the end. */
const FIRST = [
  ...['test/chaos/runs.', 'test/cluster/', 'test/jobtype/', 'test/store/', 'test/blobs/', 'test/sim/sim.'],
  ...['test/sim/broken.', 'test/docs/examples.', 'test/query/', 'test/sim/', 'test/data/', 'test/golden/upgrade.'],
];

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId, project }: TestSpecification): number => {
      const path = relative(import.meta.dirname, moduleId);
      const at = FIRST.findIndex((prefix) => path.startsWith(prefix));
      // A process is shared only by files that follow each other.
      return (project.config.isolate ? 0 : 2 * FIRST.length) + (at < 0 ? FIRST.length : at);
    };
    return (await super.sort(files)).toSorted((one, other) => place(one) - place(other));
  }
}

/**
 * These replace modules. All others share processes and what those have loaded: to start a process and to load it takes as
 * long as half of the tests run. So a helper registers hooks in a function, not when it is loaded.
 */
const ALONE = ['test/**/{byte-limits,nemeses,nfs,syncs}.test.ts'];

/** It needs a server that someone has started, and names it. */
const BY_HAND = process.env['POLARIS_TEST_S3'] === undefined ? ['test/blobs/store/s3-any.test.ts'] : [];

export default defineConfig({
  plugins: [constantImports],
  test: {
    globalSetup: ['test/support/build.ts'],
    setupFiles: [
      'test/support/own-signals.ts',
      'test/support/seeded.ts',
      'test/support/same-bytes.ts',
      'test/support/checked-answers.ts',
    ],
    reporters: ['default', new LostWorkers()],
    pool: 'forks',
    // Otherwise each use of a package or of a module of Node.js goes through a Proxy.
    deps: { interopDefault: false },
    // Half of the tests compute and half wait for processes: four files at once keep two cores busy.
    maxWorkers: 4,
    sequence: { sequencer: LongestFirst },
    // Far above what anything takes: a test that hangs is ended, a slow machine fails nothing. Longer than two waits of a
    // LocalCluster, so that it ends with the name of the wait.
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 120_000, interval: 20 } },
    projects: [
      { extends: true, test: { name: 'alone', include: ALONE, exclude: BY_HAND } },
      { extends: true, test: { name: 'sharing', include: ['test/**/*.test.ts'], exclude: ALONE, isolate: false } },
    ],
  },
});
