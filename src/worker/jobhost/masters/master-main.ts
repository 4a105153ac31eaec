/**
 * Main of the worker thread that runs the Master of a job type, one order at a time.
 *
 * Collecting needs an instance with a known state: `create` makes one and restores its state, and from then on all
 * calls go to it. An order for another instance fails as `lost`.
 */

import { parentPort, workerData } from 'node:worker_threads';
import { must, unreachable } from '../../../base/assert.ts';
import { saveCodeCache } from '../../../base/compiled-code.ts';
import { headOf } from '../../../base/cut-text.ts';
import { errorText, outageReason, PolarisError } from '../../../base/errors.ts';
import { ERROR_TEXT_MAX, JOB_LOG_LINES_PER_SECOND, WARNINGS_MAX } from '../../../base/limits.ts';
import { exportedType } from '../../../jobtype/exported-type.ts';
import type { Master, OverseenJob, PlannedJob } from '../../../jobtype/master.ts';
import type { Inspection, MasterCall, SinkQuestion } from '../../../protocol/interfaces/env.ts';
import type {
  InstanceOrder,
  MasterOrder,
  MasterReport,
  MasterReturn,
  MasterThreadOrder,
  PlanReturn,
  ThreadSetup,
} from '../protocol/host-messages.ts';
import { importModule } from '../protocol/job-module.ts';
import { LineLimiter } from '../protocol/log-lines.ts';
import { openThreadSecrets } from '../protocol/revealed-secrets.ts';
import { SetUpError } from '../protocol/set-up.ts';
import { authorsTrace, placeIn } from '../protocol/source-lines.ts';
import { planWithoutSecrets } from './plan-secrets.ts';
import { readSinkContents } from './sink-contents.ts';

/** Interval at which progress is reported: much shorter than MASTER_CALL_MS. */
export const MASTER_PROGRESSED_MS = 1_000;

interface Instance {
  readonly order: Extract<MasterOrder, { kind: 'create' }>;
  readonly master: Master;
}

interface PendingRows {
  readonly resolve: (rows: number) => void;
  readonly reject: (error: PolarisError) => void;
}

const port = must(parentPort, 'this module is the main of a worker thread');
const setup = workerData as ThreadSetup;
const limiter = new LineLimiter(JOB_LOG_LINES_PER_SECOND, (line) => report({ type: 'line', line }));
const { mask, forCode: secret } = openThreadSecrets(setup.secrets, report);
const log = (line: string) => limiter.line(mask.hide(String(line)));
/** Open questions of the current `plan`, by number. */
const pendingRows = new Map<number, PendingRows>();
let questionCount = 0;
let progressedAt = 0;
/** Gets all calls; replaced by each instance that collects. */
let master: Promise<Master> | null = null;
let collecting: Instance | null = null;

function report(message: MasterReport): void {
  port.postMessage(message);
}

async function load(): Promise<Master> {
  const { master: type } = exportedType(await importModule(setup));
  return new (must(type, 'a Master is only called if its job type exports one'))();
}

/** Reports that a batch is finished, so that the time limit starts again. */
function progressed(): void {
  const now = performance.now();
  if (now - progressedAt < MASTER_PROGRESSED_MS) return;
  progressedAt = now;
  report({ type: 'progressed' });
}

async function run(order: MasterOrder): Promise<void> {
  const success = { error: null, code: null, lost: false, value: null };
  try {
    const returned = await call(order);
    saveCodeCache();
    report({ type: 'returned', ...success, ...returned });
  } catch (thrown) {
    if (thrown instanceof Error) log(traceOf(thrown));
    const known = thrown instanceof PolarisError ? thrown.code : null;
    // The next order tries again.
    if (thrown instanceof SetUpError) master = null;
    const code = outageReason(thrown) !== null || thrown instanceof SetUpError ? 'SERVICE_UNAVAILABLE' : known;
    const place = code === null && setup.code !== undefined ? placeIn(thrown, setup.code.directory) : '';
    const error = place + (errorText(thrown) || 'the Master threw something without a message');
    report({ type: 'returned', ...success, error, code });
  }
}

/** The Master of a bundled job type is a part of Polaris, so all its frames matter. */
function traceOf(error: Error): string {
  if (outageReason(error) !== null) return error.message;
  return setup.code === undefined && setup.installed === undefined ? String(error.stack) : authorsTrace(error);
}

async function call(order: MasterOrder): Promise<Partial<MasterReturn>> {
  switch (order.kind) {
    case 'notify':
      await notify(order.call);
      return {};
    case 'preflight':
      return { value: await preflight(order) };
    case 'validate':
      await validate(order);
      return {};
    case 'place-pause':
      return { value: await placePause(order) };
    case 'plan':
      return { value: await plan(order) };
    case 'inspect':
      return { value: await inspect(order.question) };
    case 'create':
      await create(order);
      return {};
    case 'collect':
    case 'save':
    case 'finish':
      if (collecting?.order.instance !== order.instance) return { error: 'the instance is gone', lost: true };
      return { value: await collect(collecting, order) };
    default:
      return unreachable(order);
  }
}

async function preflight(order: Extract<MasterOrder, { kind: 'preflight' }>): Promise<readonly string[]> {
  const { job: id, metadata, delivery, range, startsLater = false } = order;
  const warnings: string[] = [];
  const warn = (text: string): void => {
    if (warnings.length < WARNINGS_MAX) warnings.push(headOf(mask.hide(String(text)), ERROR_TEXT_MAX));
  };
  master ??= load();
  await (await master).preflight?.({
    id,
    metadata: JSON.parse(metadata),
    delivery,
    range,
    startsLater,
    warn,
    log,
    secret,
  });
  return warnings;
}

async function validate({ job: id, metadata, change }: Extract<MasterOrder, { kind: 'validate' }>): Promise<void> {
  const job = change && { id, ...change, before: JSON.parse(change.before), log, secret };
  master ??= load();
  await (await master).validate?.(JSON.parse(metadata), job);
}

async function plan(order: Extract<MasterOrder, { kind: 'plan' }>): Promise<PlanReturn> {
  master ??= load();
  const made = await planWithoutSecrets(await master, plannedJob(order), mask);
  if (typeof made !== 'object' || made?.inputRows === undefined) return { plan: made, hasRows: false };
  const { inputRows, ...rest } = made;
  const { writeRows } = await import('./master-files.ts');
  return { plan: rest, hasRows: await writeRows(order.path, inputRows, progressed) };
}

async function placePause(order: Extract<MasterOrder, { kind: 'place-pause' }>): Promise<unknown> {
  const { job: id, metadata, start, end, pauseAfter } = order;
  master ??= load();
  const called = await master;
  if (called.placePause === undefined) return null;
  const placed = await called.placePause({ id, metadata: JSON.parse(metadata), start, end, pauseAfter, log, secret });
  return { point: Number(placed?.point), total: Number(placed?.total) };
}

async function notify(call: MasterCall): Promise<void> {
  master ??= load();
  const called = await master;
  if (call.kind === 'progress') await called.onProgress?.(overseenJob(call));
  else await called.onComplete?.(overseenJob(call));
}

async function inspect({ job: id, metadata, start, end, isFinal }: SinkQuestion): Promise<Inspection> {
  master ??= load();
  const contents = await (await master).inspectSink?.({
    id,
    metadata: JSON.parse(metadata),
    start,
    end,
    isFinal,
    log,
    secret,
  });
  return readSinkContents(contents, { start, end });
}

function overseenJob({ metadata, report: { job: id, ...more } }: MasterCall): OverseenJob {
  const key = `${id}/${more.run}`;
  return { id, ...more, metadata: JSON.parse(metadata), key, log, secret };
}

function plannedJob({ job: id, metadata }: Extract<MasterOrder, { kind: 'plan' }>): PlannedJob {
  return { id, metadata: JSON.parse(metadata), datasets: { rows: askRows }, log, secret };
}

function askRows(dataset: string): Promise<number> {
  if (typeof dataset !== 'string') throw new PolarisError('BAD_REQUEST', 'the name of a dataset must be a string');
  const question = ++questionCount;
  report({ type: 'ask', question, dataset });
  return new Promise((resolve, reject) => pendingRows.set(question, { resolve, reject }));
}

/** Always restores into a new instance, so that no output counts twice. */
async function create(order: Extract<MasterOrder, { kind: 'create' }>): Promise<void> {
  collecting = null;
  const created = await load();
  master = Promise.resolve(created);
  if (order.state !== null) await (await import('./master-files.ts')).restoreState(created, order.state);
  collecting = { order, master: created };
}

async function collect({ order: { job, metadata }, master }: Instance, order: InstanceOrder): Promise<unknown> {
  // Imported on demand: Masters that do not collect need no Arrow.
  const { collectOutput, saveState, writeResult } = await import('./master-files.ts');
  const context = { job, metadata: JSON.parse(metadata), log, secret };
  switch (order.kind) {
    case 'collect': {
      const { start, end } = order;
      return collectOutput(master, order, { ...context, start, end }, progressed);
    }
    case 'save':
      return saveState(master, order.path, progressed);
    case 'finish':
      return writeResult(master, order.path, context, progressed);
    default:
      return unreachable(order);
  }
}

port.on('message', (message: MasterThreadOrder) => {
  if (message.type === 'order') return void run(message.order);
  const pending = pendingRows.get(message.question);
  pendingRows.delete(message.question);
  if (message.rows !== null) pending?.resolve(message.rows);
  else pending?.reject(new PolarisError(message.code, message.detail));
});
