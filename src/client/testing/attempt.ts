/**
 * One attempt of a test at a task: a real `RunningTask` whose leader commits at once.
 */

import type { RecordBatch } from 'apache-arrow';
import type { Units } from '../../base/services/spending.ts';
import type { ClientClass } from '../../jobtype/exported-type.ts';
import { Meter } from '../../jobtype/meter.ts';
import type { Doubt } from '../../state/model/doubts.ts';
import { codeHasPlainValues } from '../../state/model/edition.ts';
import { SharedProgress } from '../../worker/jobhost/protocol/shared-progress.ts';
import type { WorkOrder } from '../../worker/jobhost/thread/task/task-state.ts';
import { MemoryData, type SavedCheckpoint } from './memory-data.ts';
import { type Step, SteppedTask } from './stepped-task.ts';
import { NEW_JOB } from './tested-job.ts';
import type { TestedTable } from './tested-tables.ts';

interface AttemptOptions {
  readonly type: ClientClass;
  readonly isWhole: boolean;
  /** Whether `each` makes one call at a time, so that every run has the same steps. Defaults to false. */
  readonly isStepped?: boolean;
  readonly order: WorkOrder;
  readonly input: readonly RecordBatch[] | null;
  readonly tables?: readonly TestedTable[];
  /** The checkpoint of an earlier attempt at the same range. */
  readonly checkpoint?: SavedCheckpoint | null;
  readonly log: (line: string) => void;
  readonly warn?: (text: string) => void;
  readonly doubt?: (doubt: Doubt) => void;
  readonly secret: (name: string) => string;
  readonly onOutput?: MemoryData['onOutput'];
  readonly step: (step: Step, state: AttemptState) => void;
}

interface AttemptState {
  readonly progress: SharedProgress;
  readonly data: MemoryData;
}

interface Attempted extends ReturnType<SteppedTask['finish']>, AttemptState {
  /** The units spent, or null if the code never called `task.take`. */
  readonly spent: Units | null;
}

/** @throws what `work` throws */
export async function attempt(options: AttemptOptions): Promise<Attempted> {
  const { type, isWhole, order, input, checkpoint, log, warn, doubt, secret, step } = options;
  const { cursor, end, options: job } = order;
  const limitAfter = (committed: number): number => (isWhole ? end : Math.min(committed + job.commitEvery, end));
  const progress = SharedProgress.create(cursor, limitAfter(cursor), end, Number.POSITIVE_INFINITY);
  const data = new MemoryData(input, checkpoint, options.tables);
  data.onOutput = options.onOutput;
  const meter = new Meter({ epoch: order.epoch }, () => {});
  const task = new SteppedTask(
    {
      order,
      progress,
      worker: 'test',
      codeHash: 'test',
      isWhole,
      skipsBeyondWindow: true,
      nudge: () => progress.commit(progress.cursor, limitAfter(progress.cursor)),
      log,
      warn,
      doubt,
      secret,
      data: () => data,
      meter: () => meter,
    },
    (taken) => step(taken, { progress, data }),
  );
  try {
    const isPlain = codeHasPlainValues(type, NEW_JOB);
    await task.perform((call) => new type().work(call), {
      type,
      isPlain,
      isStepped: options.isStepped,
      isRepeatable: true,
    });
    return { ...task.finish(), progress, data, spent: meter.isUsed ? meter.spent : null };
  } finally {
    task.close();
  }
}
