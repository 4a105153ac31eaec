/**
 * The step `transform`: the rows go to a function that was sent with the job, one by one or with `chunk` in lists.
 */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { inspect, isDeepStrictEqual } from 'node:util';
import { errorText } from '../../../src/base/errors.ts';
import type { SentRows } from '../../../src/jobtype/calls/answer-matching.ts';
import { answersOf, rowsOf, Unanswered, valueColumn } from '../../../src/jobtype/calls/answers.ts';
import type { FunctionCallee, GivenRows } from '../../../src/jobtype/calls/function-callee.ts';
import type { JobFunction } from '../../../src/jobtype/calls/function-context.ts';
import { collecting } from '../../../src/jobtype/calls/generator-function.ts';
import { LocalCallee } from '../../../src/jobtype/calls/local-callee.ts';
import { CUT_OFF, type Outcome, outcomeOf } from '../../../src/jobtype/calls/outcome.ts';
import { pythonEntry } from '../../../src/jobtype/code/manifest.ts';
import { SetUpError } from '../../../src/worker/jobhost/protocol/set-up.ts';
import { placeIn } from '../../../src/worker/jobhost/protocol/source-lines.ts';
import { threadZone } from '../../../src/worker/jobhost/protocol/time-zone.ts';
import type { UnpackedCode } from '../../../src/worker/jobhost/protocol/unpacked-code.ts';
import { ANSWERED, type CodeCall, callsOf } from './code-calls.ts';
import type { Column } from './columns.ts';
import { sentCode } from './sent-code.ts';
import type { Cells } from './source.ts';
import type { Answer, Receiver, Step, StepTask } from './step.ts';
import { plainOf, taggedOf } from './values.ts';

/** Rows that a dry run shows. */
const ROWS_SHOWN = 3;

/** Whether the function of the last job of this thread has called `take`. */
let turns = { job: '', takesItself: false };

/** @throws Error that pauses the job, if the function cannot be loaded */
export async function transformStep(task: StepTask, columns: readonly Column[]): Promise<Step> {
  const code = sentCode();
  if (code === null || code.manifest.entry === '')
    throw task.pauseJob('the job has "transform", and no function was sent');
  const opening = pythonEntry(code.manifest.entry) === null ? importFunction(code) : task.openPython();
  const callee = await opening.catch((thrown) => {
    throw notLoaded(task, thrown);
  });
  return functionStep(task, columns, callee);
}

async function importFunction({ directory, manifest }: UnpackedCode): Promise<JobFunction<unknown>> {
  const module = join(directory, manifest.entry);
  process.setSourceMapsEnabled(true);
  const exported: { readonly default?: unknown } = await import(pathToFileURL(module).href);
  threadZone.watch();
  if (typeof exported.default !== 'function') throw new Error('its default export is not a function');
  return exported.default as JobFunction<unknown>;
}

function notLoaded(task: StepTask, thrown: unknown): Error {
  const why = `${sentCode()?.manifest.label} cannot be loaded: ${placeOf(thrown)}${errorText(thrown)}`;
  return thrown instanceof SetUpError && !thrown.isLasting ? task.retryAfter(1, why) : task.pauseJob(why);
}

function placeOf(thrown: unknown): string {
  const code = sentCode();
  return code === null ? '' : placeIn(thrown, code.directory);
}

export function functionStep(
  task: StepTask,
  columns: readonly Column[],
  called: FunctionCallee | JobFunction<unknown>,
): Step {
  const { chunk } = task.metadata;
  const callee = typeof called === 'function' ? new LocalCallee(collecting(called)) : called;
  if (turns.job !== task.job) turns = { job: task.job, takesItself: false };
  const call = (one: CodeCall) => callFunction(task, columns, callee, one);
  return {
    columns: null,
    roundRows: chunk ?? 1,
    call: callsOf(task, { chunk: chunk ?? null, turns, call, abandon: () => callee.abandon() }),
    describe: (rows) => [
      `The function would get${chunk === undefined ? '' : `, in lists of up to ${chunk}`}:`,
      ...rows.slice(0, ROWS_SHOWN).map((cells) => inspect(inputOf(columns, cells), { breakLength: Infinity })),
    ],
  };
}

async function callFunction(
  task: StepTask,
  columns: readonly Column[],
  callee: FunctionCallee,
  call: CodeCall,
): Promise<readonly Outcome<never>[]> {
  const { rows, signal, take, budgetMs, receiver } = call;
  const { metadata } = task;
  const isChunk = metadata.chunk !== undefined;
  const valueName = valueColumn(columns.map(({ name }) => name));
  const outcomes: Outcome<never>[] = [];
  try {
    await callee.call({
      start: task.start,
      end: task.start + rows.length,
      task,
      width: 1,
      budgetMs,
      // Rows are not points, so each call has the first point of the task.
      points: isChunk ? undefined : rows.map(() => task.start),
      batches: null,
      given: givenRows(task.job, columns, rows, isChunk),
      signal,
      take,
      returned(value) {
        try {
          // A list that gets no answer is most often a forgotten `return`.
          const answers = isChunk ? answersOf(value ?? 'nothing', sentRows(columns, rows), metadata) : [value];
          for (const [at, answer] of answers.entries()) passOn(answer, outcomes.length + at, valueName, receiver);
          outcomes.push(ANSWERED);
        } catch (thrown) {
          outcomes.push(outcomeOf(thrown, 'answered'));
        }
        // Reading this aborts the signal if a stop is due, even while the calls block the thread.
        void task.stopped;
      },
      threw(thrown) {
        const setback = outcomeOf(thrown);
        const place = placeOf(thrown);
        outcomes.push(setback.kind === 'failed' ? { ...setback, error: place + setback.error } : setback);
      },
      lost() {
        outcomes.push(CUT_OFF);
      },
    });
    // The answers are committed to the database before their points are acknowledged.
    threadZone.check();
  } catch (thrown) {
    outcomes.push(outcomeOf(notLoaded(task, thrown), 'none'));
  }
  return outcomes;
}

function passOn(answer: unknown, at: number, valueName: string, receiver: Receiver): void {
  try {
    if (answer instanceof Unanswered) receiver.failed(at, { how: 'reject', error: answer.error });
    else receiver.answered(at, rowsOf(answer, valueName) as readonly Answer[]);
  } catch (thrown) {
    receiver.failed(at, { how: 'reject', error: errorText(thrown) });
  }
}

function inputOf(columns: readonly Column[], cells: Cells): object {
  return Object.fromEntries(columns.map(({ name, kind }, at) => [name, plainOf(kind, cells[at] ?? null)]));
}

function givenRows(job: string, columns: readonly Column[], rows: readonly Cells[], isChunk: boolean): GivenRows {
  let keys: readonly string[] | undefined;
  return {
    get keys() {
      keys ??= (isChunk ? [rows] : rows.map((row) => [row])).map(
        (ofCall) => `${job}/rows/${hash('sha256', JSON.stringify(ofCall)).slice(0, 32)}`,
      );
      return keys;
    },
    row: (at) => inputOf(columns, rows[at]!),
    tagged: () => columns.map(({ name, kind }, at) => [name, rows.map((row) => taggedOf(kind, row[at] ?? null))]),
  };
}

function sentRows(columns: readonly Column[], rows: readonly Cells[]): SentRows {
  const names = columns.map(({ name }) => name);
  return {
    count: rows.length,
    columns: names,
    value(at, name) {
      const index = names.indexOf(name);
      return index < 0 ? null : plainOf(columns[index]!.kind, rows[at]![index] ?? null);
    },
    isSame: (one, other) => isDeepStrictEqual(rows[one], rows[other]),
  };
}
