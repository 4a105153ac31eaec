/**
 * Mutants of the rules that say where a job may run.
 */
import { type Mutant, SEEDS } from './mutant.ts';

export const ADMISSION: readonly Mutant[] = [
  {
    row: 36,
    name: 'a worker gets tasks whose labels it lacks',
    why: 'Job code runs on a machine without the hardware or the region that it needs.',
    edits: [
      {
        file: 'src/state/apply/leases.ts',
        find: 'if (!hasLabels(session.view.labels, job.spec.options.requires)) return NOTHING;',
        replace: '',
      },
      {
        file: 'src/leader/dispatch/ready-jobs.ts',
        find: ' || !hasLabels(worker.labels, requires)',
        replace: '',
      },
    ],
    catchers: [SEEDS],
  },
  {
    row: 37,
    name: 'a person approves the own job',
    why: 'One stolen or careless access token is enough to run what two people should have seen.',
    edits: [
      {
        file: 'src/state/apply/jobs.ts',
        find: 'if (approver === job.submitter) {',
        replace: 'if (id === approver) {',
      },
    ],
    // Few seeds have an access token before their first submit.
    catchers: [{ ...SEEDS, from: 45 }],
  },
  {
    row: 38,
    name: 'a dry run is split like any other job',
    why: 'It shows parts of the job, one per task, and not its first batch.',
    edits: [
      {
        file: 'src/leader/dispatch/grant-planner.ts',
        find: 'if (options.dryRun) return { size: end - start, retry: null, charge: 0 };',
        replace: '',
      },
    ],
    catchers: [SEEDS],
  },
];
