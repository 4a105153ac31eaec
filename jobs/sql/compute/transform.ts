/**
 * The step `transform`: the rows go to a function that was sent with the job, one by one or with `chunk` in lists.
 */
import { createHash } from 'node:crypto';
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
import { placeIn, showSourceLines } from '../../../src/worker/jobhost/protocol/source-lines.ts';
import type { UnpackedCode } from '../../../src/worker/jobhost/protocol/unpacked-code.ts';
import { ANSWERED, type CodeCall, callsOf } from './code-calls.ts';
import type { Column } from './columns.ts';
import { sentCode } from './sent-code.ts';
import type { Cells } from './source.ts';
import type { Answer, Step, StepTask } from './step.ts';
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
    throw notLoaded(task, code, thrown);
  });
  return functionStep(task, columns, callee);
}

async function importFunction({ directory, manifest }: UnpackedCode): Promise<JobFunction<unknown>> {
  const module = join(directory, manifest.entry);
  showSourceLines(module, true);
  const exported: { readonly default?: unknown } = await import(pathToFileURL(module).href);
  if (typeof exported.default !== 'function') throw new Error('its default export is not a function');
  return exported.default as JobFunction<unknown>;
}

function notLoaded(task: StepTask, code: UnpackedCode | null, thrown: unknown): Error {
  const why = `${code?.manifest.label} cannot be loaded: ${placeOf(thrown, code)}${errorText(thrown)}`;
  return thrown instanceof SetUpError && !thrown.isLasting ? task.retryAfter(1, why) : task.pauseJob(why);
}

function placeOf(thrown: unknown, code: UnpackedCode | null): string {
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
    call: callsOf(task, { chunk: chunk ?? 1, turns, call, abandon: () => callee.abandon() }),
    describe: (rows) => [
      `The function would get${chunk === undefined ? '' : `, in lists of up to ${chunk}`}:`,
      ...rows.slice(0, ROWS_SHOWN).map((cells) => inspect(inputOf(columns, cells), { breakLength: Infinity })),
    ],
  };
}

/** Each call is a series of its own. */
async function callFunction(
  task: StepTask,
  columns: readonly Column[],
  callee: FunctionCallee,
  call: CodeCall,
): Promise<Outcome<never> | null> {
  const { rows, signal, take } = call;
  let outcome: Outcome<never> | null = null;
  try {
    await callee.call({
      start: task.start,
      end: task.start + rows.length,
      task,
      width: 1,
      budgetMs: 0,
      batches: null,
      given: new SelectedRows(task.job, columns, rows),
      signal,
      take,
      returned(value) {
        outcome = passOn(value, task, columns, call);
      },
      threw(thrown) {
        const setback = outcomeOf(thrown);
        const place = placeOf(thrown, sentCode());
        outcome = setback.kind === 'failed' ? { ...setback, error: place + setback.error } : setback;
      },
      lost() {
        outcome = CUT_OFF;
      },
    });
  } catch (thrown) {
    return outcomeOf(notLoaded(task, sentCode(), thrown), 'none');
  }
  return outcome;
}

function passOn(returned: unknown, { metadata }: StepTask, columns: readonly Column[], call: CodeCall): Outcome<never> {
  const { rows, receiver } = call;
  const valueName = valueColumn(columns.map(({ name }) => name));
  let answers: readonly unknown[] = [returned];
  try {
    // A list that gets no answer is most often a forgotten `return`.
    if (metadata.chunk !== undefined) answers = answersOf(returned ?? 'nothing', sentRows(columns, rows), metadata);
  } catch (thrown) {
    return outcomeOf(thrown, 'answered');
  }
  for (const [at, answer] of answers.entries()) {
    try {
      if (answer instanceof Unanswered) receiver.failed(at, { how: 'reject', error: answer.error });
      else receiver.answered(at, rowsOf(answer, valueName) as readonly Answer[]);
    } catch (thrown) {
      receiver.failed(at, { how: 'reject', error: errorText(thrown) });
    }
  }
  return ANSWERED;
}

function inputOf(columns: readonly Column[], cells: Cells): object {
  return Object.fromEntries(columns.map(({ name, kind }, at) => [name, plainOf(kind, cells[at] ?? null)]));
}

class SelectedRows implements GivenRows {
  readonly #job: string;
  readonly #columns: readonly Column[];
  readonly #rows: readonly Cells[];

  constructor(job: string, columns: readonly Column[], rows: readonly Cells[]) {
    this.#job = job;
    this.#columns = columns;
    this.#rows = rows;
  }

  get idempotencyKey(): string {
    return `${this.#job}/rows/${createHash('sha256').update(JSON.stringify(this.#rows)).digest('hex').slice(0, 32)}`;
  }

  row(at: number): object {
    return inputOf(this.#columns, this.#rows[at]!);
  }

  tagged(): readonly (readonly [string, readonly string[]])[] {
    return this.#columns.map(({ name, kind }, at) => [name, this.#rows.map((row) => taggedOf(kind, row[at] ?? null))]);
  }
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
