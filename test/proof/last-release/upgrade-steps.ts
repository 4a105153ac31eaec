/**
 * The steps of CHANGELOG.md that the adapter takes in the release's tests. After its step, a test must pass.
 */
interface UpgradeStep {
  /** The bold words of the entry in CHANGELOG.md, or their beginning. */
  readonly changelog: string;
  readonly files: readonly string[];
  readonly part: string | RegExp;
  readonly replacement: string;
}

/** The place for a field in each Client. */
const BEFORE_WORK = /(?=\basync work\()|(?<=^ +)(?=work\(task: TaskContext\))/gm;

export const UPGRADE_STEPS: readonly UpgradeStep[] = [
  {
    changelog: 'Job code gets plain values',
    files: [
      'test/chaos/own-job/command.test.ts',
      'test/client/testing/check-delivery.test.ts',
      'test/client/testing/each.test.ts',
      'test/client/testing/master-warnings.test.ts',
      'test/client/testing/run-job-type.test.ts',
      'test/client/testing/tables-and-ends.test.ts',
      'test/cluster/jobs/masters/collecting/index.js',
      'test/cluster/jobs/tables-and-ends/join/index.js',
      'test/cluster/jobs/tables-and-ends/search/index.js',
      'test/cluster/varied-batches.test.ts',
      'test/jobtype/plain-values.test.ts',
      'test/run/bottlenecks.test.ts',
      'test/run/changed-tables.test.ts',
      'test/run/master-data.test.ts',
      'test/run/master-inputs.test.ts',
      'test/run/text-values.test.ts',
    ],
    part: BEFORE_WORK,
    replacement: 'static arrowValues = true; ',
  },
  {
    changelog: 'Job code gets plain values',
    files: ['test/run/doubts.test.ts'],
    part: /lookUp\(''\)/g,
    replacement: "lookUp('static arrowValues = true;')",
  },
  {
    changelog: 'Job code gets plain values',
    files: ['test/cluster/tables-and-ends.test.ts'],
    part: 'new Join().work',
    replacement: 'Join',
  },
  {
    changelog: 'The points of a Client are done when `work` returns',
    files: ['test/chaos/own-job/command.test.ts'],
    part: 'await task.emit(this.rows.splice(0));',
    replacement: 'await task.emit(this.rows.splice(0)); task.acknowledge();',
  },
  {
    changelog: 'The default `commitEvery` of a Client is 1,000,000',
    files: ['test/run/bottlenecks.test.ts', 'test/web/page.test.ts'],
    part: BEFORE_WORK,
    replacement: 'static commitEvery = 100; ',
  },
  {
    changelog: 'A POST or PATCH that may have worked fails its row',
    files: ['test/cluster/http-calls.test.ts'],
    part: "method: 'POST',",
    replacement: "method: 'POST', status: { '5xx': 'retry' },",
  },
  {
    changelog: '`cluster backup` and `cluster restore` exit with 3 if data is missing',
    files: ['test/cluster/recovery.test.ts'],
    part: "file, '--from', old.cluster.dataDir('n1')]",
    replacement: "file, '--from', old.cluster.dataDir('n1'), '--state-only']",
  },
];
