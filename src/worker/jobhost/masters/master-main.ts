/**
 * Entry point of the worker thread that runs the Master of a job type, one order at a time.
 *
 * Collecting needs an instance with a known state: `create` makes one and restores its state, and from then on all
 * calls go to it. An order for another instance fails as `lost`.
 */

import { join } from 'node:path';
import { parentPort } from 'node:worker_threads';
import { must, unreachable } from '../../../base/assert.ts';
import { errorText, PolarisError, waitReason } from '../../../base/errors.ts';
import { ERROR_TEXT_MAX, JOB_LOG_LINES_PER_SECOND, WARNINGS_MAX } from '../../../base/limits.ts';
import { causesAfter, traceWithCauses } from '../../../base/secrets/error-causes.ts';
import type { JobSecrets } from '../../../base/secrets/job-secrets.ts';
import { saveCodeCache } from '../../../base/system/compiled-code.ts';
import { droppedRowsOf, markStreamReader } from '../../../base/tables/dropped-rows.ts';
import { headOf } from '../../../base/text/cut-text.ts';
import { exportedType } from '../../../jobtype/exported-type.ts';
import { declaredTimeout, masterTimeoutMs } from '../../../jobtype/master-timeout.ts';
import type { Inspection, MasterCall, SinkQuestion } from '../../../protocol/interfaces/env.ts';
import { codeHasPlainValues } from '../../../state/model/edition.ts';
import { joinPrepared } from '../../../state/model/prepared-fields.ts';
import { importType, trackTypeFiles } from '../function/in-place-type.ts';
import { runsBundledCode } from '../protocol/code-entries.ts';
import { onFirstExitHandler } from '../protocol/exit-handlers.ts';
import type {
  CollectReturn,
  InstanceOrder,
  MasterOrder,
  MasterReport,
  MasterReturn,
  MasterStatus,
  MasterThreadOrder,
  PlanReturn,
  RowsAnswer,
  TableReturn,
  ThreadSetup,
  WriteReturn,
} from '../protocol/host-messages.ts';
import { LineLimiter } from '../protocol/log-lines.ts';
import { openThreadSecrets } from '../protocol/revealed-secrets.ts';
import { SetUpError } from '../protocol/set-up.ts';
import { authorsTrace, placeIn } from '../protocol/source-lines.ts';
import { preload, threadData } from '../protocol/thread-data.ts';
import { threadZone } from '../protocol/time-zone.ts';
import { sourceDirOf } from '../protocol/unpacked-code.ts';
import { type CalledMaster, type MasterExports, newMaster } from './called-master.ts';
import { FieldChanges, FieldGuard, LostFieldError } from './field-guard.ts';
import { checkPlainMetadata } from './plain-metadata.ts';
import { planWithoutSecrets } from './plan-secrets.ts';
import { readSinkContents } from './sink-contents.ts';

/** Interval at which progress is reported: much shorter than MASTER_CALL_MS. */
const MASTER_PROGRESSED_MS = 1_000;
/** After this time an order begins no further output, so that a cancel or another order waits for only one. */
const COLLECT_ORDER_MS = 100;

type Order<Kind> = Extract<MasterOrder, { kind: Kind }>;
type Master = CalledMaster['master'];

interface Instance extends CalledMaster {
  readonly order: Order<'create'>;
  readonly guard: FieldGuard;
  /** The number of outputs that it has collected of its latest order. */
  count?: number;
  hasEndedJob?: boolean;
  /** The instance has ended the job sooner than the one whose outputs it collects again. */
  lacksRows?: true;
}

/** An instance for the calls that get no rows. */
interface LoadedMaster extends Pick<MasterExports, 'declared'> {
  readonly master: Master;
  readonly changes: FieldChanges;
}

const port = must(parentPort, 'this module is the main of a worker thread');
/** These three are set before the first order. */
let setup: ThreadSetup;
let mask: JobSecrets['mask'];
let secret: JobSecrets['forCode'];
const limiter = new LineLimiter(JOB_LOG_LINES_PER_SECOND, (line) => report({ type: 'line', line }));
const log = (line: string) => limiter.line(mask.hide(String(line)));
/** Unanswered row-count requests of the current `plan`, by number. */
const pendingRows = new Map<number, (answer: RowsAnswer) => void>();
let questionCount = 0;
let progressedAt = 0;
/** The Master that receives all calls. Each `create` order replaces it. */
let master: Promise<LoadedMaster> | null = null;
let collecting: Instance | null = null;

function report(message: MasterReport): void {
  port.postMessage(message);
}

function begin(given: ThreadSetup): void {
  setup = threadData.setup = given;
  ({ mask, forCode: secret } = openThreadSecrets(setup.secrets, report));
  threadZone.report = (zone) => port.postMessage(zone);
  if (!runsBundledCode(setup)) onFirstExitHandler(() => report({ type: 'has-exit-handlers' }));
}

async function load(): Promise<MasterExports> {
  const exported = exportedType(await importType(setup));
  if (!runsBundledCode(setup)) threadZone.watch();
  const type = must(exported.master, 'a Master is only called if its job type exports one');
  report({ type: 'timeout', ms: masterTimeoutMs(declaredTimeout(type)) });
  return { declared: exported.declared, master: type };
}

/** Reports that a batch is finished, so that the time limit starts again. */
function progressed(): void {
  const now = performance.now();
  if (now - progressedAt < MASTER_PROGRESSED_MS) return;
  progressedAt = now;
  report({ type: 'progressed' });
}

async function run(order: MasterOrder): Promise<void> {
  const answer = (outcome: Partial<MasterReturn>): void =>
    report({ type: 'returned', returned: { error: null, code: null, lost: false, value: null, ...outcome } });
  if ('instance' in order && order.kind !== 'create' && collecting?.order.instance !== order.instance)
    return answer({ error: 'the instance is gone', lost: true });
  try {
    const value = await call(order);
    threadZone.check();
    saveCodeCache();
    const isPreparing = order.kind === 'preflight' || order.kind === 'plan' || order.kind === 'tables';
    const changes = isPreparing && !runsBundledCode(setup) ? (await master)?.changes : undefined;
    answer({ value: value ?? null, ...joinPrepared(changes?.fields) });
  } catch (thrown) {
    if (thrown instanceof LostFieldError) return answer({ error: thrown.message, lacksField: true });
    if (thrown instanceof Error) log(traceOf(thrown));
    const known = thrown instanceof PolarisError ? thrown.code : null;
    // Forget the failed load, so that the next order retries it.
    if (thrown instanceof SetUpError) master = null;
    // The node repeats an order with this code, so a Master waits for whatever a task waits for.
    const code =
      waitReason(thrown) !== null || (thrown instanceof SetUpError && !thrown.isLasting)
        ? 'SERVICE_UNAVAILABLE'
        : known;
    const place = code === null && setup.code !== undefined ? placeIn(thrown, sourceDirOf(setup.code)) : '';
    const message = errorText(thrown) || 'the Master threw something without a message';
    // A bundled Master puts what matters of a cause into its message.
    const error = place + message + (code === null && !runsBundledCode(setup) ? causesAfter(message, thrown) : '');
    answer({ error, code, value: order.kind === 'collect' ? collectedBy(collecting!) : null });
  }
}

/** The Master of a bundled job type is a part of Polaris, so all its frames matter. */
function traceOf(error: Error): string {
  if (waitReason(error) !== null) return error.message;
  if (setup.code === undefined && setup.installed === undefined) return String(error.stack);
  return traceWithCauses(authorsTrace(error), error);
}

async function call(order: MasterOrder): Promise<unknown> {
  if (order.kind === 'create') return create(order);
  if ('instance' in order) return collect(collecting!, order);
  master ??= load().then(({ declared, master: type }) => loaded(declared, new type()));
  const { master: called, declared, changes } = await master;
  switch (order.kind) {
    case 'notify':
      return notify(called, order.call);
    case 'status':
      return status(called);
    case 'preflight':
      return changes.during('preflight', () => preflight(called, order));
    case 'validate':
      return validate(called, order);
    case 'place-pause':
      return placePause(called, order);
    // The Client reads the plan's rows and the tables, so its values count, even beside a Master of windows.
    case 'plan':
      return changes.during('plan', () => plan(called, order, codeHasPlainValues(declared, order)));
    case 'tables': {
      const absent = order.preparedFields?.filter((field) => !changes.fields.includes(field));
      const make = () => tables(called, order, codeHasPlainValues(declared, order));
      return changes.during('broadcastTables', () => new FieldGuard(called, absent).once('broadcastTables', make));
    }
    case 'inspect':
      return inspect(called, order.question);
    default:
      return unreachable(order);
  }
}

function loaded(declared: LoadedMaster['declared'], instance: Master): LoadedMaster {
  return { declared, master: instance, changes: new FieldChanges(instance) };
}

/** Returns what all calls of a Master know of their job. */
function jobOf({ job, metadata }: { readonly job: string; readonly metadata: string }) {
  return { id: job, metadata: JSON.parse(metadata), log, secret };
}

async function preflight(called: Master, order: Order<'preflight'>): Promise<readonly string[]> {
  const { delivery, range, startsLater = false } = order;
  const warnings: string[] = [];
  const warn = (text: string): void => {
    if (warnings.length < WARNINGS_MAX) warnings.push(headOf(mask.hide(String(text)), ERROR_TEXT_MAX));
  };
  await called.preflight?.({ ...jobOf(order), delivery, range, startsLater, warn });
  return warnings;
}

async function validate(called: Master, { job: id, metadata, change }: Order<'validate'>): Promise<void> {
  const job = change && { id, ...change, before: JSON.parse(change.before), log, secret };
  await called.validate?.(JSON.parse(metadata), job);
}

async function plan(called: Master, order: Order<'plan'>, isPlain: boolean): Promise<PlanReturn> {
  const made = await planWithoutSecrets(called, { ...jobOf(order), datasets: { rows: askRows } }, mask);
  if (isPlain || order.edition !== undefined) checkPlainMetadata(made?.metadata);
  if (typeof made !== 'object' || made?.inputRows === undefined) return { plan: made, hasRows: false };
  const { inputRows, ...rest } = made;
  const { writeRows } = await import('./master-files.ts');
  return {
    plan: rest,
    hasRows: await writeRows(order.path, inputRows, progressed, isPlain, order.edition !== undefined),
  };
}

async function tables(called: Master, order: Order<'tables'>, isPlain: boolean): Promise<TableReturn[]> {
  const { mapTables } = await import('./master-tables.ts');
  return mapTables(called, jobOf(order), async (name, source, index): Promise<TableReturn> => {
    if (typeof source === 'string') return { name, dataset: source, hasFile: false };
    const { writeTable } = await import('./master-files.ts');
    return {
      name,
      dataset: null,
      hasFile: await writeTable(join(order.directory, String(index)), source, progressed, isPlain),
    };
  });
}

async function placePause(called: Master, order: Order<'place-pause'>): Promise<unknown> {
  const { start, end, pauseAfter } = order;
  if (called.placePause === undefined) return null;
  const placed = await called.placePause({ ...jobOf(order), start, end, pauseAfter });
  return { point: Number(placed?.point), total: Number(placed?.total) };
}

function status(called: Master): MasterStatus {
  return { hasOnComplete: typeof called.onComplete === 'function', instance: collecting?.order.instance ?? null };
}

async function notify(
  called: Master,
  { kind, metadata, report: { job, ...more }, instance, lacksRows }: MasterCall,
): Promise<void> {
  if (instance !== undefined && instance !== collecting?.order.instance) throw new Error('the instance is gone');
  const overseen = { ...jobOf({ job, metadata }), ...more, key: `${job}/${more.run}` };
  if (kind === 'progress') await called.onProgress?.(overseen);
  else await called.onComplete?.({ ...overseen, ...((lacksRows || collecting?.lacksRows) && { lacksRows: true }) });
}

async function inspect(called: Master, question: SinkQuestion): Promise<Inspection> {
  const { start, end, isFinal } = question;
  return readSinkContents(await called.inspectSink?.({ ...jobOf(question), start, end, isFinal }), question);
}

function askRows(dataset: string): Promise<number> {
  if (typeof dataset !== 'string') throw new PolarisError('BAD_REQUEST', 'the name of a dataset must be a string');
  const question = ++questionCount;
  report({ type: 'ask', question, dataset });
  return new Promise<RowsAnswer>((resolve) => pendingRows.set(question, resolve)).then((answer) => {
    if (answer.rows === null) throw new PolarisError(answer.code, answer.detail);
    return answer.rows;
  });
}

/** Always restores into a new instance, so that no output counts twice. Returns what `restore` has changed, or null. */
async function create(order: Order<'create'>): Promise<string | null> {
  collecting = null;
  const exported = await load();
  await trackTypeFiles(setup, order.job);
  const created = newMaster(exported, order);
  if (order.readsStream) markStreamReader(created.master);
  master = Promise.resolve(loaded(exported.declared, created.master));
  const guard = new FieldGuard(created.master, order.preparedFields);
  const difference = order.state === null ? null : await restore(created, order.state);
  guard.restored();
  collecting = { order, ...created, guard };
  return difference && mask.hide(difference);
}

async function restore(created: CalledMaster, path: string): Promise<string | null> {
  const { readState } = await import('./master-files.ts');
  const { restoreChecked } = await import('./restore-check.ts');
  const difference = await restoreChecked(created, readState(created, path), { progressed, spillPath: `${path}.rows` });
  if (difference !== null) log(difference);
  return difference;
}

async function collect(instance: Instance, order: InstanceOrder): Promise<unknown> {
  const { master, isPlain, guard } = instance;
  if (order.kind === 'collect') return guard.during('collect', () => collectOutputs(instance, order));
  // Imported on demand: Masters that do not collect need no Arrow.
  const { callFinish, saveState, writeRows } = await import('./master-files.ts');
  const finish = async () =>
    writeRows(order.path, await callFinish(instance, contextOf(instance)), progressed, isPlain, instance.isExact);
  const hasFile = await (order.kind === 'save'
    ? saveState(instance, order.path, progressed)
    : guard.during('finish', finish));
  return { hasFile, dropped: droppedRowsOf(master) } satisfies WriteReturn;
}

async function collectOutputs(instance: Instance, { outputs, endRefusal }: Order<'collect'>): Promise<CollectReturn> {
  instance.count = 0;
  const { collectOutput } = await import('./master-files.ts');
  const until = performance.now() + COLLECT_ORDER_MS;
  for (const { output, bytes, start, end } of outputs) {
    const task = { ...contextOf(instance), start, end };
    if (instance.hasEndedJob) instance.lacksRows = true;
    else instance.hasEndedJob = await collectOutput(instance, { output, bytes, endRefusal }, task, progressed);
    instance.count += 1;
    if (instance.hasEndedJob || performance.now() > until) break;
  }
  return collectedBy(instance);
}

function collectedBy({ count = 0, hasEndedJob = false }: Instance): CollectReturn {
  return { count, hasEndedJob };
}

function contextOf({ order: { job, metadata } }: Instance) {
  return { job, metadata: JSON.parse(metadata), log, secret };
}

if (threadData.setup === null) preload([import('./master-files.ts')]);
else begin(threadData.setup);

port.on('message', (message: MasterThreadOrder | ThreadSetup) => {
  if (message === 'exit') process.exit(0);
  if ('module' in message) return begin(message);
  if ('kind' in message) return void run(message);
  pendingRows.get(message.question)?.(message);
  pendingRows.delete(message.question);
});
