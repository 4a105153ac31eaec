/**
 * Job type sql: runs a statement over a table in batches of existing rows, on PostgreSQL, MySQL and MariaDB.
 *
 * Points stand for values of the key (keys.ts). Effect and progress are in one transaction, so each row is changed exactly once.
 * What needs a database client is imported with the first task, because every node loads this file when it starts.
 */
import { Client, type TaskContext } from '../../src/jobtype/client.ts';
import { Master, type OverseenJob, type Plan, type PlannedJob } from '../../src/jobtype/master.ts';
import { CONNECTION_FIELDS } from './connection-fields.ts';
import { GUARD_FIELDS } from './guard-fields.ts';
import { PREFLIGHT_FIELDS } from './preflight-fields.ts';
import type { SqlMetadata } from './settings.ts';

const NAME = { type: 'string', minLength: 1, maxLength: 256 };

export class Sql extends Client<SqlMetadata> {
  static override readonly metadata = {
    type: 'object',
    required: ['url', 'table', 'statement'],
    additionalProperties: false,
    properties: {
      ...CONNECTION_FIELDS,
      table: NAME,
      key: NAME,
      statement: { type: 'string', minLength: 1, maxLength: 32_768 },
      batchSeconds: { type: 'number', minimum: 0.01, maximum: 60 },
      batchRows: { type: 'integer', minimum: 1, maximum: 1_000_000 },
      lockSeconds: { type: 'number', minimum: 0.01, maximum: 60 },
      ...GUARD_FIELDS,
      ...PREFLIGHT_FIELDS,
    },
  };

  /** The only one without a condition is the default. */
  static override readonly deliveries = ['exactly-once'] as const;
  static override readonly deliveriesWhen = { 'at-least-once': { type: 'object' } };

  static override readonly dryRun = true;

  /** Batches are as large as their time allows, and nothing runs twice. */
  static override readonly commitEvery = 1_000_000;

  override async work(task: TaskContext<SqlMetadata>): Promise<void> {
    const { work } = await import('./backfill.ts');
    await work(task);
  }
}

export class SqlPlan extends Master<SqlMetadata> {
  override async plan({ id, metadata }: PlannedJob<SqlMetadata>): Promise<Plan> {
    const { planRange } = await import('./plan.ts');
    return planRange(metadata, id);
  }

  /** A failed job keeps its fence for `job retry`. */
  override async onComplete(job: OverseenJob<SqlMetadata>): Promise<void> {
    if (job.state !== 'done') return;
    const { forget } = await import('./plan.ts');
    const why = await forget(job.metadata, job.id);
    if (why !== null) job.log(`the progress of the job stays in the tables polaris_fence_*: ${why}`);
  }
}
