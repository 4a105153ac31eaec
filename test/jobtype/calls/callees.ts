/**
 * The callees of contract.test.ts. A row says how to start one on a task, so that each call asks the service of
 * contract-job.ts and ends as its status says. Where a part of a rule cannot apply to it, the row gives the reason.
 */

import { readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type RecordBatch, tableFromIPC } from 'apache-arrow';
import { onTestFinished, type TestOptions } from 'vitest';
import { Http } from '../../../jobs/http/index.ts';
import type { Column } from '../../../jobs/sql/compute/columns.ts';
import { openStep } from '../../../jobs/sql/compute/open-step.ts';
import type { Step, StepTask } from '../../../jobs/sql/compute/step.ts';
import { functionStep } from '../../../jobs/sql/compute/transform.ts';
import { textOf } from '../../../jobs/sql/compute/values.ts';
import { errorText, waitReason } from '../../../src/base/errors.ts';
import { TaskServices } from '../../../src/base/services/services.ts';
import type { Range } from '../../../src/base/types.ts';
import { MemoryData } from '../../../src/client/testing/memory-data.ts';
import { PlainRows, unpacked } from '../../../src/data/rows/plain-rows.ts';
import type { FailedRow } from '../../../src/jobtype/calls/call-rows.ts';
import type { CodeManifest } from '../../../src/jobtype/code/manifest.ts';
import type { Delivery } from '../../../src/state/model/job-types.ts';
import { functionType } from '../../../src/worker/jobhost/function/function-type.ts';
import { PointPrograms } from '../../../src/worker/jobhost/process/point-programs.ts';
import type { DataRequest } from '../../../src/worker/jobhost/protocol/data-messages.ts';
import { nodeStop } from '../../../src/worker/jobhost/protocol/node-stop.ts';
import { ProgramRecords } from '../../../src/worker/jobhost/protocol/process-records.ts';
import { SendingMeter } from '../../../src/worker/jobhost/protocol/sending-meter.ts';
import { SharedProgress } from '../../../src/worker/jobhost/protocol/shared-progress.ts';
import { segmentFile } from '../../../src/worker/jobhost/protocol/spool-files.ts';
import type { UnpackedCode } from '../../../src/worker/jobhost/protocol/unpacked-code.ts';
import { RunningTask } from '../../../src/worker/jobhost/thread/task/running-task.ts';
import type { WorkCall } from '../../../src/worker/jobhost/thread/task/work-call.ts';
import { needs } from '../../support/needs.ts';
import { barePython } from '../../support/python-interpreter.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { SURROUNDINGS } from '../../worker/jobhost/function/surroundings.ts';
import { type Ending, type Job, type Lease, pointsOf, type Running, type Start } from './contract-job.ts';

/** The parts of the rules that a callee may lack. One that lacks `waits` also lacks `pauses` and `refusals`. */
export type Ability = 'cursor' | 'width' | 'chunks' | 'waits' | 'pauses' | 'refusals' | 'own turns';

export interface CalleeRow {
  readonly name: string;
  readonly deliveries: readonly Delivery[];
  readonly needs?: TestOptions;
  readonly lacks: Readonly<Partial<Record<Ability, string>>>;
  /** This is a known bug: the callee goes on halving a chunk after a stop. The test of that is expected to fail. */
  readonly halvesAfterStop?: boolean;
  readonly open: (job: Job) => Start | Promise<Start>;
}

const OF_ALL_TYPES = ['at-least-once', 'at-most-once'] as const;
const MAY_HAVE_WORKED = 'A function may have done part of its work before it throws, so its effect is unknown.';
const OF_SQL = ['exactly-once', 'at-least-once'] as const;
const GETS_A_BATCH =
  'A step gets the rows of a batch, whose points the backfill takes before and settles after all its calls.';
const ONE_AT_A_TIME = 'A backfill calls its code one call at a time, and gets its parallelism from its tasks.';
const NO_STATUS_PAUSES = 'No status of a service pauses a job.';

export const CALLEES: readonly CalleeRow[] = [
  {
    name: 'a JavaScript function',
    deliveries: OF_ALL_TYPES,
    lacks: { refusals: MAY_HAVE_WORKED },
    open: (job) => openFunction(job, javaScript()),
  },
  {
    name: 'a Python function',
    deliveries: OF_ALL_TYPES,
    needs: needs('python3'),
    lacks: { refusals: MAY_HAVE_WORKED, pauses: 'The Python package has no error that pauses a job.' },
    open: (job) => openFunction(job, python(), { python: barePython() }),
  },
  {
    name: 'http with parallel',
    deliveries: OF_ALL_TYPES,
    lacks: { pauses: NO_STATUS_PAUSES },
    open: (job) => openHttp(job, { width: job.settings.width }, {}),
  },
  {
    name: 'http without parallel',
    deliveries: OF_ALL_TYPES,
    lacks: { pauses: NO_STATUS_PAUSES },
    open: (job) => openHttp(job, {}, { concurrency: job.settings.width }),
  },
  {
    name: 'exec per row',
    deliveries: OF_ALL_TYPES,
    needs: needs('bash'),
    lacks: {
      chunks: 'A program gets one row.',
      pauses: 'No exit code pauses a job.',
      'own turns': 'A program has no way to take a turn.',
    },
    open: openPrograms,
  },
  {
    name: 'the step transform of sql',
    deliveries: OF_SQL,
    lacks: { cursor: GETS_A_BATCH, width: ONE_AT_A_TIME, refusals: MAY_HAVE_WORKED },
    open: async (job) => {
      const { directory, manifest } = javaScript();
      const { default: called } = await import(pathToFileURL(join(directory, manifest.entry)).href);
      return overBatch(functionMetadata(job), (task, columns) => functionStep(task, columns, called));
    },
  },
  {
    name: 'the step http of sql',
    deliveries: OF_SQL,
    lacks: { cursor: GETS_A_BATCH, pauses: NO_STATUS_PAUSES },
    halvesAfterStop: true,
    open: (job) => {
      const { chunk, width } = job.settings;
      const body = chunk === undefined ? '{row.id}' : '{rows.id}';
      return overBatch(
        { http: { url: job.url, status: { '5xx': 'retry' }, body, concurrency: width, ...httpMetadata(job) } },
        openStep,
      );
    },
  },
  {
    name: 'the step command of sql',
    deliveries: OF_SQL,
    needs: needs('bash'),
    lacks: {
      ...{ cursor: GETS_A_BATCH, width: ONE_AT_A_TIME },
      waits: 'A program that stays can only answer or exit.',
      'own turns': 'A program has no way to take a turn.',
    },
    open: (job) => {
      const command = bashScript(job, 'while read -r rows; do ask "$(tr -d \'{}"id:\' <<< "$rows")"; done');
      onTestFinished(() => nodeStop.closeKept());
      return overBatch({ command, chunk: job.settings.chunk ?? 1 }, openStep);
    },
  },
];

// ---- what the user would write ----

function javaScript(): UnpackedCode {
  const source = `import { once } from 'node:events';
import { request } from 'node:http';
import { json } from 'node:stream/consumers';
export default async (given, { params, take, nonRetryable, pauseJob, retryAfter }) => {
  if (params.takesItself) await take({ requests: 1, tokens: 5 });
  const points = [given].flat().map((one) => one.id ?? one);
  const [response] = await once(request(params.url, { method: 'POST' }).end(JSON.stringify(points)), 'response');
  const answers = await json(response);
  if (response.statusCode === 400) throw nonRetryable('bad');
  if (response.statusCode === 423) throw pauseJob('locked');
  if (response.statusCode === 429) throw retryAfter(3600);
  if (response.statusCode === 500) throw new Error('unknown');
  return Array.isArray(given) ? answers : answers[0];
};`;
  return unpackedCode({ kind: 'function', entry: 'f.mjs', label: 'f.mjs' }, source);
}

function python(): UnpackedCode {
  const source = `import json, socket
from polarisd import NonRetryable, RetryAfter
def f(given, context):
    if context.params["takesItself"]: context.take({"requests": 1, "tokens": 5})
    body = json.dumps(given)
    with socket.socket() as service:
        service.connect(("127.0.0.1", int(context.params["url"].split(":")[2])))
        service.sendall(f"POST / HTTP/1.0\\r\\ncontent-length: {len(body)}\\r\\n\\r\\n{body}".encode())
        _, status, *_, answers = service.makefile().read().split()
    if status == "400": raise NonRetryable("bad")
    if status == "429": raise RetryAfter(3600)
    if status == "500": raise RuntimeError("unknown")
    return json.loads(answers) if isinstance(given, list) else json.loads(answers)[0]`;
  return unpackedCode({ kind: 'python', entry: 'f.py:f', label: 'f.py' }, source);
}

/** The function `ask` of this script posts its argument, prints the answers, and exits unless the status is 200. */
function bashScript({ url }: Job, main: string): readonly string[] {
  const path = join(testDirectory(), 'program.sh');
  const ask = `ask() {
  exec 4<>/dev/tcp/127.0.0.1/${new URL(url).port}
  printf 'POST / HTTP/1.0\\r\\ncontent-length: %s\\r\\n\\r\\n%s' "\${#1}" "$1" >&4
  read -rd '' -a words <&4
  case \${words[1]} in 200) echo "\${words[\${#words[@]} - 1]}";; 429) exit 75;; *) echo bad >&2; exit 1;; esac
}`;
  writeFileSync(path, `${ask}\n${main}\n`);
  return ['bash', path];
}

function functionMetadata({ url, settings: { chunk, takesItself = false } }: Job): object {
  return { params: { url, takesItself }, ...(chunk !== undefined && { chunk }) };
}

function httpMetadata({ settings: { chunk, takesItself } }: Job): object {
  const answers = chunk === undefined ? { result: { result: '0' } } : { chunk, each: '.', result: { result: '.' } };
  return { ...answers, ...(takesItself && { spend: { tokens: '0' } }) };
}

function unpackedCode(manifest: CodeManifest, source: string): UnpackedCode {
  const directory = realpathSync(testDirectory());
  writeFileSync(join(directory, manifest.label), source);
  onTestFinished(() => nodeStop.closeKept());
  return { directory, cwd: directory, manifest, version: '' };
}

// ---- what a job host would do ----

async function openFunction(job: Job, code: UnpackedCode, more: object = {}): Promise<Start> {
  const { width } = job.settings;
  const metadata = { ...functionMetadata(job), ...more };
  const type = await functionType(code, metadata, job.id, SURROUNDINGS);
  return (lease) => inThread(lease, { width }, metadata, async (task) => new type().work(task));
}

function openHttp(job: Job, dealt: { readonly width?: number }, more: object): Start {
  const metadata = { url: `${job.url}/{start}/{end}`, ...httpMetadata(job), ...more };
  return (lease) => inThread(lease, dealt, metadata, (task) => new Http().work(task as never));
}

/** Passes one batch through a step, with one row per point, and settles it as a backfill does (computed-task.ts). */
function overBatch(
  metadata: object,
  open: (task: StepTask, columns: readonly Column[]) => Step | Promise<Step>,
): Start {
  const id: Column = { name: 'id', kind: 'integer', asCell: '?', declared: 'int', fromCell: '?' };
  return (lease) =>
    inThread(lease, {}, metadata, async (task) => {
      const step = await open(task as never, [id]);
      const window = task.openWindow();
      const points = pointsOf(window.begin(task.end - task.start) as Range);
      const outcomes = new Map<number, FailedRow | 'done'>();
      const mayHaveRun = new Set<number>();
      try {
        await step.call(
          points.map((point) => [String(point)]),
          {
            answered: (at, answers) => {
              for (const { result } of answers) lease.emitted(task.start + at, Number(textOf(result)));
              outcomes.set(at, 'done');
              return true;
            },
            failed: (at, failed) => outcomes.set(at, failed),
            mayHaveRun: (at) => mayHaveRun.add(at),
          },
        );
      } finally {
        for (const [at, start] of points.entries()) {
          const range = { start, end: start + 1, error: '' };
          const outcome = outcomes.get(at) ?? ({ how: mayHaveRun.has(at) ? 'release' : 'unsent' } as const);
          window.bypass({ ...range, how: 'release', isOvertaken: true });
          const how = outcome === 'done' ? { how: outcome, isRepeated: mayHaveRun.has(at) } : outcome;
          window.settleLate({ ...range, ...how });
        }
      }
    });
}

/** Runs the work on a real task, as the thread of a job host does (lane.ts). */
function inThread(
  lease: Lease,
  dealt: { readonly width?: number },
  metadata: object,
  work: (task: WorkCall) => Promise<void>,
): Running {
  const order = { ...lease.order, ...dealt, metadata: JSON.stringify(metadata) };
  const progress = SharedProgress.create(order.start, lease.limit, order.end, Number.POSITIVE_INFINITY);
  const services = new TaskServices(order.services!);
  const meter = new SendingMeter(order, (demand) => lease.demanded(demand));
  const data = Object.assign(new MemoryData(null), {
    emit: async (rows: PlainRows | RecordBatch) => {
      const all = rows instanceof PlainRows ? Array.from(unpacked(rows), Object.fromEntries) : rows.toArray();
      for (const { point, result } of all) lease.emitted(Number(point), Number(result));
    },
    acknowledged: lease.acknowledged.bind(lease),
    bypass: lease.bypass.bind(lease),
    settleLate: lease.settle.bind(lease),
  });
  const task = new RunningTask({
    ...{ order, progress, services, worker: 'w', codeHash: '', isWhole: false, isBundled: true },
    ...{ data: () => data, meter: () => meter, nudge: () => {}, log: () => {} },
  });
  const ended = task
    .perform(work)
    .then(
      () => task.finish(),
      (thrown): Pick<Ending, 'ending' | 'error'> => {
        const error = waitReason(thrown) ?? (task.stopped ? '' : null);
        return error === null ? { ending: 'fail', error: errorText(thrown) } : { ending: 'release', error };
      },
    )
    .then((ending) => {
      meter.close();
      const { report } = services;
      return { ...ending, begun: progress.begun, spent: meter.spent, ...(report && { services: report }) };
    });
  const commit: Running['commit'] = (cursor, limit) => {
    progress.commit(cursor, limit);
    task.wake();
  };
  return { ended, commit, admit: (calls) => meter.admitted(calls), stop: () => task.stop() };
}

function openPrograms(job: Job): Start {
  const command = [...bashScript(job, 'ask "$1"'), '{point}'];
  const metadata = JSON.stringify({ command, perPoint: true, stdout: 'bytes' });
  const spool = testDirectory();
  return (lease) => {
    const data = (_: number, request: DataRequest): void => {
      if (request.kind === 'bypassed') lease.bypass(request as never);
      else if (request.kind === 'late') lease.settle(request as never);
      else if (request.kind === 'sealed') {
        const { segment, content = readFileSync(segmentFile(spool, segment)) } = request;
        for (const { point, stdout } of tableFromIPC(content))
          lease.emitted(Number(point), JSON.parse(Buffer.from(stdout).toString())[0]);
        setImmediate(() => programs.data({ kind: 'stored', segment }));
      }
    };
    let end = (_: Ending): void => {};
    const programs: PointPrograms = new PointPrograms({
      order: { ...lease.order, name: 'exec', metadata },
      slots: [...Array(job.settings.width).keys()],
      ...{ spool, records: new ProgramRecords(spool), mark: `${process.pid}/${job.id}/` },
      events: {
        ...{ data, line: () => {}, narrowed: () => {}, stuck: () => {} },
        nudge: () => lease.acknowledged(programs.position().cursor),
        demand: (demand) => lease.demanded(demand),
        ended: (ending) => end(ending),
      },
    });
    return {
      ended: new Promise((resolve) => {
        end = resolve;
      }),
      commit: (cursor, limit) => programs.committed(cursor, limit),
      admit: (calls) => programs.admitted(calls),
      stop: () => programs.release(),
    };
  };
}
