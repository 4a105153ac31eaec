/**
 * runJobType(): runs the points of a job once, in the process of the test, so that its mocks, debugger and coverage see
 * the code of the job type.
 */

import { PolarisError } from '../../base/errors.ts';
import { Mask } from '../../base/secrets/mask.ts';
import type { Units } from '../../base/services/spending.ts';
import type { Json, Point } from '../../base/types.ts';
import { describeExports, exportedType, exportsWarning, hasCollect } from '../../jobtype/exported-type.ts';
import { refusalOfEnd } from '../../state/model/early-end.ts';
import { attempt } from './attempt.ts';
import { checkedOptions, emittedRows, type Row, rangeOf, type TestedJob, tableOf } from './tested-job.ts';
import { planOf, preflightOf, resultOf } from './tested-master.ts';
import { TestedPreparer } from './tested-preparer.ts';
import { secretFrom } from './tested-secrets.ts';
import { tablesOf } from './tested-tables.ts';

/** What a job type did with its points. */
export interface JobTypeRun {
  /** The points that the code got and finished, ascending. */
  readonly points: readonly Point[];
  /** The emitted rows, as plain objects. */
  readonly rows: readonly Row[];
  /** The lines written with `task.log`, with secrets masked as `***`. */
  readonly lines: readonly string[];
  /** What the Master returned from `finish`, or the rows of all partitions; null without either. */
  readonly result: readonly Row[] | null;
  /** The warnings of the Master's `preflight`, and those about probable mistakes in the code; absent without any. */
  readonly warnings?: readonly string[];
  /** The units spent through `task.take` and `settle`, if any. In a test, `take` never waits. */
  readonly spent?: Units;
  /** The keyed state at the end; absent without a Partition. */
  readonly keys?: Readonly<Record<string, Json>>;
}

/** A class with a `work` method, or all exports of an `index.js`: `import * as greet from './index.js'`. */
export type JobTypeExports = (new () => object) | Readonly<Record<string, unknown>>;

/**
 * Runs a job type once over a few points, without a cluster:
 *
 * ```ts
 * import { runJobType } from 'polarisd/testing';
 * import { Prices } from '../jobs/prices/index.js';
 *
 * test('a price has two decimals', async () => {
 *   const { rows } = await runJobType(Prices, { input: [{ cents: 199 }], metadata: { currency: 'EUR' } });
 *   expect(rows).toEqual([{ price: '1.99 EUR' }]);
 * });
 * ```
 *
 * The job is checked as at a submit. With a Master among the exports, its `preflight` runs first. Its `plan` chooses
 * the range or makes the rows if the job names no end, and it collects what was emitted; after each output another
 * instance continues from the saved state, as if the leader had changed. All points run before it collects, even if it
 * then calls `endJob`.
 *
 * With the option `dryRun`, the code only describes what it would do, in `lines`. On a Master, only `preflight`,
 * `plan` and `broadcastTables` are called.
 *
 * @throws what `work`, the Master or the Partition throws, and an error for each loss with which a job would not succeed.
 */
export async function runJobType(jobType: JobTypeExports, job: TestedJob = {}): Promise<JobTypeRun> {
  const module = typeof jobType === 'function' ? { jobType } : jobType;
  const exported = exportedType(module);
  if (exported.kind === 'program') throw new PolarisError('BAD_OPTION', 'a program has no code to test');
  const id = crypto.randomUUID();
  const { options, delivery } = await checkedOptions(describeExports(module), job);
  const { lines, mask, log, secret } = openLog(job);
  const given = job.end === undefined || job.input !== undefined ? null : rangeOf(job, null);
  const preparer = new TestedPreparer(exported.master);
  const starting = { id, metadata: job.metadata ?? {}, delivery, range: given, log, secret };
  const warnings = [exportsWarning(module) ?? [], await preflightOf(preparer, starting)].flat();
  const table = await tableOf(job.input);
  const { input, fields = {}, ...range } = await planOf(exported, job, { id, log, secret, table, mask }, preparer);
  const metadata = { ...job.metadata, ...fields };
  const tables = await tablesOf(exported, { id, metadata, log, secret }, job.datasets, preparer);
  const points: Point[] = [];
  // Without points, there is no task.
  const ended =
    range.start === range.end
      ? null
      : await attemptWithoutLoss({
          type: exported.type,
          isWhole: exported.kind === 'pipeline',
          order: {
            job: id,
            ...range,
            cursor: range.start,
            epoch: 1,
            attempts: 0,
            metadata: JSON.stringify(metadata),
            options,
            isCollected: hasCollect(exported),
          },
          input: input?.batches ?? null,
          tables,
          log,
          warn: (text) => void (warnings.includes(text) || warnings.push(text)),
          secret,
          step: ({ points: got }) => {
            if (got !== null) for (let point = got.start; point < got.end; point++) points.push(point);
          },
        });
  const emitted = (await ended?.data.outputs()) ?? [];
  const run = {
    points,
    rows: await emittedRows(emitted.map(({ batch }) => batch)),
    lines,
    result: null,
    ...(ended?.spent && { spent: ended.spent }),
    ...(warnings.length > 0 && { warnings }),
  };
  const context = { job: id, metadata, log, secret };
  if (options.dryRun) return run;
  if (exported.partition === null) {
    const all = [...warnings];
    const endRefusal = refusalOfEnd({ options });
    const result = await resultOf(exported, emitted, context, (text) => all.push(text), {
      endRefusal,
      preparedFields: preparer.fields,
    });
    return { ...run, result, ...(all.length > 0 && { warnings: all }) };
  }
  // Imported on demand: it needs Arrow.
  const { applyAll } = await import('./tested-partitions.ts');
  return { ...run, ...(await applyAll(exported.partition, emitted, context)) };
}

/** @throws what `work` throws, the failure of the task, and its first doubt */
async function attemptWithoutLoss(options: Parameters<typeof attempt>[0]): ReturnType<typeof attempt> {
  const losses: string[] = [];
  const ended = await attempt({ ...options, doubt: ({ text }) => void losses.push(text) });
  const error = ended.ending === 'fail' ? ended.error : losses[0];
  if (error !== undefined) throw new PolarisError('BAD_OPTION', error);
  return ended;
}

interface TestedLog {
  readonly lines: readonly string[];
  readonly mask: Mask;
  log(line: string): void;
  secret(name: string): string;
}

/** Returns a log that hides the secrets which the code has read. */
function openLog(job: TestedJob): TestedLog {
  const lines: string[] = [];
  const mask = new Mask();
  const log = (line: string): void => void lines.push(mask.hide(String(line)));
  const secret = (name: string): string => {
    const value = secretFrom(job.secrets)(name);
    mask.add(value, name);
    return value;
  };
  return { lines, mask, log, secret };
}
