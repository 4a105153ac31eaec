/**
 * Job type sql: runs a statement over a table in batches of existing rows, on PostgreSQL, MySQL and MariaDB.
 *
 * With `select`, the rows go through a service or code first (compute/). Points stand for values of the key
 * (points.ts). Effect and progress are in one transaction, so each row is changed exactly once. What needs a database
 * client is imported with the first task, because every node loads this file when it starts.
 */

import { Client, type CommonTask } from '../../src/jobtype/client.ts';
import {
  type ChangedJob,
  type InspectedJob,
  type JobInTrial,
  Master,
  type OverseenJob,
  type PlacedPause,
  type Plan,
  type PlannedJob,
  type SinkContents,
  type StartingJob,
} from '../../src/jobtype/master.ts';
import { answerText, runMarkOf } from '../../src/protocol/api/backfill-run.ts';
import { COMPUTE_FIELDS, REPAIRABLE } from './compute/fields.ts';
import { CONNECTION_FIELDS } from './connection/fields.ts';
import { GUARD_FIELDS } from './guards/fields.ts';
import { PREFLIGHT_FIELDS } from './preflight/fields.ts';
import type { SqlMetadata } from './settings.ts';

const NAME = { type: 'string', minLength: 1, maxLength: 256 };
const SQL = { type: 'string', minLength: 1, maxLength: 32_768 };

const ORDINAL = { type: 'string', pattern: '^-?[0-9]{1,200}$' };
/** What `plan` adds (points.ts). It is declared so that the metadata of a job can be submitted again. */
const PLANNED = {
  type: 'object',
  readOnly: true,
  required: ['points'],
  properties: {
    points: { type: 'string', enum: ['plain', 'steps', 'list'] },
    first: ORDINAL,
    last: ORDINAL,
    step: { type: 'string', pattern: '^[1-9][0-9]{0,199}$' },
    key: { type: 'array', maxItems: 64, items: { type: 'object', required: ['name', 'order'] } },
  },
};

const oneOrList = (item: object) => ({ anyOf: [item, { type: 'array', minItems: 1, maxItems: 16, items: item }] });

export class Sql extends Client<SqlMetadata> {
  static override readonly arrowValues = true;
  static override readonly metadata = {
    type: 'object',
    description: 'Changes each row of a PostgreSQL or MySQL table exactly once, in short batches.',
    examples: [
      {
        url: 'postgres://app@db/shop',
        table: 'users',
        statement: "UPDATE users SET plan = 'free' WHERE id >= :start AND id < :end",
      },
    ],
    required: ['url', 'table'],
    additionalProperties: false,
    properties: {
      ...CONNECTION_FIELDS,
      table: { ...NAME, description: 'The table as in SQL, such as shop.users.' },
      key: {
        ...oneOrList(NAME),
        description: 'The columns with which an index begins; they order the batches. Default: the primary key.',
      },
      ...COMPUTE_FIELDS,
      statement: {
        ...oneOrList(SQL),
        description:
          'SQL with :start and :end, the bounds of a batch, or with :rows. Several statements share its transaction.',
      },
      check: { ...SQL, description: 'A query with :start and :end for the rows that are still wrong after a batch.' },
      batchSeconds: {
        type: 'number',
        minimum: 0.01,
        maximum: 60,
        description: 'Target duration of a batch. Default: 0.05.',
      },
      batchRows: {
        type: 'integer',
        minimum: 1,
        maximum: 1_000_000,
        description: 'Most rows of a batch. Default: 1000000.',
      },
      lockSeconds: {
        type: 'number',
        minimum: 0.01,
        maximum: 60,
        description: 'How long a statement waits for a lock. Default: 0.3 of deadlock_timeout, at most 2; on MySQL 1.',
      },
      pauseSeconds: {
        type: 'number',
        minimum: 0,
        maximum: 60,
        description: 'Pause between two batches of a task. Default: 0.',
      },
      fenceSchema: {
        ...NAME,
        description: 'The schema, or in MySQL the database, that gets the tables with the progress.',
      },
      planned: PLANNED,
      ...GUARD_FIELDS,
      ...PREFLIGHT_FIELDS,
    },
  };

  /** Exactly-once is the default, because it is the only delivery listed without a condition. */
  static override readonly deliveries = ['exactly-once'] as const;
  static override readonly deliveriesWhen = { 'at-least-once': { type: 'object' } };

  static override readonly dryRun = true;

  static override readonly settable = [
    'batchSeconds',
    'batchRows',
    'lockSeconds',
    'pauseSeconds',
    'wrongRowsMax',
    ...Object.keys(GUARD_FIELDS),
    'url',
    ...REPAIRABLE,
  ];

  /** A large value is safe, since batches are bounded by time and nothing runs twice. */
  static override readonly commitEvery = 1_000_000;

  override async work(task: CommonTask<SqlMetadata>): Promise<void> {
    if (task.dryRun) return (await import('./dry-run.ts')).describeRun(task);
    await warnOnce(task);
    const { select, statement } = task.metadata;
    if ((select ?? statement) === undefined) return (await import('./check-job.ts')).checkRows(task);
    const { work } = await (select === undefined ? import('./backfill.ts') : import('./compute/computed-task.ts'));
    await (await import('./task-link.ts')).withLink(task, work);
  }
}

/**
 * The jobs whose statements this thread has judged. A thread alternates among a few, and one that is forgotten is
 * judged again.
 */
const judgedJobs = new Set<string>();
const JUDGED_JOBS_MAX = 100;

async function warnOnce(task: CommonTask<SqlMetadata>): Promise<void> {
  if (judgedJobs.has(task.job) || task.metadata.allow?.includes('range')) return;
  if (judgedJobs.size >= JUDGED_JOBS_MAX) judgedJobs.clear();
  judgedJobs.add(task.job);
  const { warnOfMeaning } = await import('./upgrade/unchecked-statements.ts');
  // Ignore a failure here. The task runs into the same one, and handles it.
  await warnOfMeaning(task).catch(() => judgedJobs.delete(task.job));
}

/** Drops `planned` from resubmitted metadata, since another job's plan does not apply to this one. */
function unplanned({ planned: _, ...metadata }: SqlMetadata): SqlMetadata {
  return metadata;
}

export class SqlPlan extends Master<SqlMetadata> {
  override async preflight(job: StartingJob<SqlMetadata>): Promise<void> {
    const { metadata, range } = job;
    if (metadata.planned?.ask !== undefined) {
      const { accepts } = metadata.planned.ask;
      if (accepts !== undefined) await (await import('./fence/accepted-tables.ts')).acceptTables(metadata, accepts);
      const { answerQuestion } = await import('./fence/answer.ts');
      throw new Error(answerText(await answerQuestion(metadata, metadata.planned.ask)));
    }
    const checked = metadata.planned?.checkOf;
    if (checked !== undefined) await (await import('./fence/answer.ts')).checkDatabaseOf(metadata, checked);
    const run = runMarkOf(job);
    const hasPlan =
      range !== null && (run === null || metadata.planned?.points !== 'plain' || metadata.planned.key !== undefined);
    const { preflight } = await import('./preflight/preflight.ts');
    await preflight({
      ...job,
      metadata: hasPlan ? metadata : unplanned(metadata),
      hasBegun: run?.isTakeover === true,
      isTried: run?.after !== undefined,
    });
    if (run?.isTakeover !== true) await (await import('./fence/proof.ts')).checkUnused(job);
    if (run === null || range === null || job.startsLater === true) return;
    await (await import('./fence/stored-plan.ts')).claimRange(job, run, range);
  }

  override async plan(job: PlannedJob<SqlMetadata>): Promise<Plan> {
    const { planRange } = await import('./plan.ts');
    const run = runMarkOf(job);
    const make = () => planRange(unplanned(job.metadata), run?.after, run !== null);
    return run === null ? make() : (await import('./fence/stored-plan.ts')).planOfRun(job, run, make);
  }

  override async placePause(job: JobInTrial<SqlMetadata>): Promise<PlacedPause> {
    const { placePause } = await import('./trial.ts');
    return placePause(job);
  }

  override async validate(metadata: SqlMetadata, job?: ChangedJob<SqlMetadata>): Promise<void> {
    const { validateChange } = await import('./change.ts');
    await validateChange(metadata, job);
  }

  override async inspectSink(job: InspectedJob<SqlMetadata>): Promise<SinkContents> {
    const { inspectFence } = await import('./fence/proof.ts');
    return inspectFence(job);
  }

  override async onComplete(job: OverseenJob<SqlMetadata>): Promise<void> {
    if (job.state !== 'done' || job.metadata.statement === undefined) return;
    const { compactFence } = await import('./fence/proof.ts');
    const why = await compactFence(job.metadata, job.id);
    if (why !== null) job.log(`the progress of the job keeps several rows in polaris_fence_segment: ${why}`);
  }
}
