/**
 * Checks all parts of a change of a job, before any of them is committed: its metadata, its settings or its code.
 *
 * Invariant: the requester could have submitted the changed job. A bad value would fail all its tasks.
 */

import { withoutNulls } from '../../base/collections/without-nulls.ts';
import { PolarisError } from '../../base/errors.ts';
import type { JobId, Json } from '../../base/types.ts';
import type { CodeReferenceJson } from '../../protocol/api/code.ts';
import type { Change } from '../../state/commands/table.ts';
import type { StampedCode } from '../../state/model/job-code.ts';
import { orderedJson } from '../../state/model/job-spec.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { JobTypeInfo } from '../../state/model/job-type.ts';
import type { JobSpec, Settings } from '../../state/model/job-types.ts';
import { fillOptions, settingsOf } from '../../state/model/options.ts';
import { exclusionOf } from '../../state/model/requirements.ts';
import { withFields } from '../../state/model/spec-changes.ts';
import { clipText } from '../../state/model/text.ts';
import { checkJobChange } from '../access/job-types.ts';
import { checkMasterRuns, findCode, proposeWithCode, typeOfCode } from '../code/sent-code.ts';
import type { RouteCall } from '../request/context.ts';
import { findJob } from '../request/find-job.ts';
import { readTable } from '../request/node-calls.ts';
import type { JsonObject } from '../request/request-schema.ts';
import { tokenOf } from '../request/requester.ts';
import { checkUnderstood, rulesOf, workerProtocolOf } from './bundled/bundled-rules.ts';
import { CHANGEABLE_OPTIONS, type JobChanges } from './control-schema.ts';
import { checkRowRate } from './job-rows.ts';
import { placedPauseOf } from './pause-place.ts';
import { checkForType, checkFunction, checkMemory } from './type-check.ts';
import { checkValuesKept } from './upgrade/former-values.ts';

/** Maximum length of a field name in an error. */
const SHOWN_LENGTH_MAX = 64;
/** Maximum depth of a dotted name below its field. A deeper name is refused like an unknown one. */
const PATH_STEPS = 8;

/** Checks the changes on the leader. Returns the one command that makes them all. */
export async function changeOf(call: RouteCall, id: JobId, given: JobChanges): Promise<Change> {
  const { api } = call.context;
  const metadata = given.metadata && (await checkedChange(call, id, given.metadata));
  if (given.settings !== null) await checkSettings(call, id, given.settings, metadata?.fields);
  const settings = given.settings && { changes: given.settings };
  const annotations = given.annotations && { changes: given.annotations };
  let controls: Change<'change-job'>['controls'];
  if (given.controls !== null) {
    const present = await readTable(api, 'local', (table) => findJob(table, id).spec);
    const spec = metadata === null ? present : withFields(present, metadata.fields);
    checkRowRate(spec.name, given.controls);
    controls = { changes: given.controls, ...(await placedPauseOf(call.context, spec, given.controls.pauseAfter)) };
  }
  const parts: Change[] = [];
  if (metadata !== null) parts.push({ kind: 'set-metadata', id, ...metadata });
  if (settings !== null) parts.push({ kind: 'set-settings', id, ...settings });
  if (controls !== undefined) parts.push({ kind: 'set-job', id, ...controls });
  if (annotations !== null) parts.push({ kind: 'annotate-job', id, ...annotations });
  if (parts.length === 1) return parts[0]!;
  return { kind: 'change-job', id, ...withoutNulls({ metadata, settings, controls, annotations }) };
}

/**
 * Checks a change of metadata. Runs on the leader.
 *
 * @throws PolarisError JOB_NOT_FOUND, FORBIDDEN, BAD_OPTION, BAD_METADATA, METADATA_TOO_LARGE, NOT_UNDERSTOOD
 */
async function checkedChange(
  call: RouteCall,
  id: JobId,
  given: JsonObject,
): Promise<Pick<Change<'set-metadata'>, 'fields' | 'workerProtocol'>> {
  const { api, planner } = call.context;
  const { spec, type } = await changedJob(call, id);
  const { name, namespace, code, options } = spec;
  const token = tokenOf(call.request);
  const settable = type?.settable ?? [];
  const changes = withWholeFields(given, JSON.parse(spec.metadata), settable);
  const fixed = Object.keys(changes).find((field) => !settable.includes(field));
  if (fixed !== undefined) {
    const others = [...CHANGEABLE_OPTIONS, ...settable].join(', ');
    const hint = type === undefined ? `; the leader does not have the job type "${name}"` : '';
    const shown = clipText(fixed, SHOWN_LENGTH_MAX);
    throw new PolarisError('BAD_OPTION', `${shown} cannot change after the submit; ${others} can${hint}`);
  }
  const fields = orderedJson(changes);
  const changed = withFields(spec, fields);
  // A new field may need a right that the job did not.
  if (token !== undefined) checkJobChange(token, changed, api);
  const metadata = withoutPlannedFields(changed, settable);
  await checkForType(type, { ...options, name, metadata });
  checkFunction(code, metadata, options);
  rulesOf(type).checkChange?.(JSON.parse(spec.metadata), metadata);
  if (type !== undefined) checkUnderstood(api, type, metadata);
  if (type?.overseen === true) {
    if (code !== undefined) checkMasterRuns(api, type);
    const job = { job: id, name, namespace, metadata: changed.metadata, memoryMb: options.memoryMb };
    const change = { before: spec.metadata, delivery: options.delivery, start: spec.start, end: spec.end };
    await planner?.validate({ ...job, change, ...(code && { code }) });
  }
  return { fields, workerProtocol: workerProtocolOf(type, metadata) };
}

/**
 * Returns a job and its type, if the requester could have submitted it.
 *
 * @throws PolarisError JOB_NOT_FOUND, FORBIDDEN
 */
async function changedJob(
  call: RouteCall,
  id: JobId,
): Promise<{ readonly spec: JobSpec; readonly type: JobTypeInfo | undefined }> {
  const { api } = call.context;
  const spec = await readTable(api, 'local', (table) => findJob(table, id).spec);
  const { name, code } = spec;
  const token = tokenOf(call.request);
  if (token !== undefined) checkJobChange(token, spec, api);
  // The leader's Master must not see a job that excludes its code.
  const installed = api.types.find((candidate) => candidate.name === name && exclusionOf(spec, candidate) === null);
  return { spec, type: (code && (await typeOfCode(call.context, code, name))) ?? installed };
}

/** A name such as `spend.tokens` changes that part of its field, and keeps the rest. */
function withWholeFields(given: JsonObject, present: JsonObject, settable: readonly string[]): JsonObject {
  let changes: JsonObject = {};
  for (const [name, value] of Object.entries(given)) {
    const [field = '', ...path] = name.split('.');
    const isPart = !settable.includes(name) && settable.includes(field) && path.length <= PATH_STEPS;
    const before = Object.hasOwn(changes, field) ? changes[field] : present[field];
    changes = { ...changes, ...(isPart ? { [field]: withPart(before, path, value) } : { [name]: value }) };
  }
  return changes;
}

/** Returns `whole` with `value` set at the path. A null value removes that part. */
function withPart(whole: Json | undefined, [step, ...rest]: readonly string[], value: Json): Json {
  if (step === undefined) return value;
  if (Array.isArray(whole)) throw new PolarisError('BAD_OPTION', 'a list can only change as a whole');
  const parts = new Map(Object.entries(typeof whole === 'object' ? (whole ?? {}) : {}));
  const part = withPart(parts.get(step), rest, value);
  if (part === null) parts.delete(step);
  else parts.set(step, part);
  return Object.fromEntries(parts);
}

/** Returns the metadata as submitted, but with the current values of the settable fields. */
function withoutPlannedFields({ metadata, submittedMetadata }: JobSpec, settable: readonly string[]): JsonObject {
  const present: JsonObject = JSON.parse(metadata);
  const submitted = Object.entries<JsonObject[string]>(JSON.parse(submittedMetadata ?? metadata));
  return Object.fromEntries([
    ...submitted.filter(([field]) => !settable.includes(field)),
    ...Object.entries(present).filter(([field]) => settable.includes(field)),
  ]);
}

/**
 * Checks a change of settings. Runs on the leader.
 *
 * @param fields the metadata fields that the same request changes
 * @throws PolarisError JOB_NOT_FOUND, FORBIDDEN, BAD_OPTION
 */
async function checkSettings(call: RouteCall, id: JobId, changes: Partial<Settings>, fields?: string): Promise<void> {
  const { spec: present, type } = await changedJob(call, id);
  const spec = fields === undefined ? present : withFields(present, fields);
  if (spec.partitions !== undefined) {
    // Only `memoryMb` makes the owners of partitions start over.
    const fixed = Object.keys(changes).filter((name) => name !== 'memoryMb');
    if (fixed.length > 0)
      throw new PolarisError('BAD_OPTION', `${fixed.join(', ')} cannot change in a job with partitions`);
  }
  const settings: Settings = fillOptions({ ...settingsOf(spec.options), ...changes });
  checkMemory(type, { name: spec.name, memoryMb: settings.memoryMb });
  checkFunction(spec.code, JSON.parse(spec.metadata), settings);
  checkChunkEdges(spec, settings);
}

/**
 * Refuses settings that would move chunk boundaries. A chunk ends where its task or window ends, and its idempotency
 * key contains its bounds.
 */
function checkChunkEdges(spec: JobSpec, settings: Settings): void {
  const { sendsRequests, callPoints } = traitsOf(spec);
  const moved = (['taskSize', 'commitEvery'] as const).find((name) => settings[name] !== spec.options[name]);
  if (!sendsRequests || callPoints === 1 || moved === undefined) return;
  throw new PolarisError('BAD_OPTION', `${moved} cannot change, since the idempotency keys of the chunks depend on it`);
}

/**
 * Checks a job's new code on the leader, and calls `commit` with the command's `code` field. Without a reference, that
 * field is absent.
 *
 * @throws PolarisError FORBIDDEN, BAD_METADATA, BAD_OPTION; as `findCode`
 */
export async function commitWithCode(
  call: RouteCall,
  { id, reference }: { readonly id: JobId; readonly reference: CodeReferenceJson | undefined },
  commit: (field: { readonly code?: StampedCode }) => Promise<unknown>,
): Promise<unknown> {
  if (reference === undefined) return commit({});
  const spec = await readTable(call.context.api, 'linearizable', (table) => findJob(table, id).spec);
  const { name, options } = spec;
  if (spec.code === undefined) {
    throw new PolarisError('BAD_CODE', `job ${id} was submitted without code, and runs the installed type "${name}"`);
  }
  const token = tokenOf(call.request);
  if (token !== undefined) checkJobChange(token, spec, call.context.api);
  const sent = await findCode(call.context, reference, name);
  checkValuesKept(spec, sent.code);
  if (sent.type !== undefined) {
    const metadata = withoutPlannedFields(spec, sent.type.settable ?? []);
    await checkForType(sent.type, { ...options, name, metadata });
    checkFunction(sent.code, metadata, options);
  }
  return proposeWithCode(call.context, sent, (stamp) => commit({ code: { ...sent.code, stamp } }));
}
