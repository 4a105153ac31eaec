/**
 * The environment variables that the command line of a local program names, as in `echo $MODEL`, and the scratch
 * folders, which any program or function may use.
 *
 * A new value runs no row again, since commands also name `$TMPDIR` or a token. But it may change the answers, so a
 * label records the values, and the last line names those that differ. The label has 16 bits of a digest of each, too
 * few to identify a secret.
 *
 * A value that a scheduler assigns to each start is no difference, unless the rows use it. Of any other variable, only
 * the mode of a key is recorded, since a key that stops being a test key sends the further rows to another account.
 */

import { hash } from 'node:crypto';
import { resolve } from 'node:path';
import { PolarisError } from '../../base/errors.ts';
import { assignedVariables, SCRATCH_FOLDERS } from '../../base/system/assigned-variables.ts';
import { hasCredentialName, keyModeOf, NO_MODE } from '../../base/text/credentials.ts';
import { MIB } from '../../base/units.ts';
import { partOf } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { LABEL_VALUE_LENGTH_MAX } from '../../state/model/annotations.ts';
import type { Invocation, Start } from '../model/backend.ts';
import type { RunClient } from '../model/host.ts';
import { hasNewFiles } from './scratch-files.ts';
import { VolatileUse } from './volatile-use.ts';

/** Label with pairs such as `MODEL=3fa1`, separated by spaces. */
const VARIABLES_LABEL = 'polaris-variables';
/** Stands for the digest of a variable that had several values. */
const SEVERAL = '*';
/** Marks a scratch folder in which rows have left files, as in `TMPDIR=3fa1=files`. */
const HAS_FILES = '=files';
const VARIABLE = /\$\{?([A-Za-z_]\w*)\}?/g;
const DIGEST_DIGITS = 4;
/** The last line waits while the result is searched, so a larger result counts as if it had the value. */
const SEARCHED_BYTES_MAX = 64 * MIB;

type Command = Pick<Invocation, 'host' | 'backend' | 'work'>;

/**
 * @param before the job whose done rows are kept
 * @param filled the scratch folders in which rows have left files
 */
export function variablesLabel(
  command: Command,
  before: JobJson | null,
  filled = before === null ? [] : filledFolders(before),
): { readonly [VARIABLES_LABEL]?: string } {
  const differing = before === null ? [] : changedVariables(command, before);
  const changed = before?.progress.done === 0 ? [] : differing;
  const needed = [...namedVariables(command.work), ...differing];
  let value = '';
  for (const [name, digest] of digestsOf(command, before)) {
    if (!needed.includes(name) && !command.host.environment[name]) continue;
    const mark = filled.includes(name) ? HAS_FILES : '';
    const longer = `${value} ${name}=${changed.includes(name) ? SEVERAL : digest}${mark}`.trim();
    if (longer.length <= LABEL_VALUE_LENGTH_MAX) value = longer;
  }
  return value === '' ? {} : { [VARIABLES_LABEL]: value };
}

/** Returns the variables that had another value for some rows of the job than they have now. */
export function changedVariables(command: Command, job: JobJson): readonly string[] {
  const present = digestsOf(command, job);
  return [...recordedDigests(job)].flatMap(([name, digest]) =>
    present.has(name) && present.get(name) !== digest ? name : [],
  );
}

function recordedDigests(job: JobJson | null): ReadonlyMap<string, string> {
  const pairs = (job?.labels[VARIABLES_LABEL] ?? '').split(' ').map((pair) => pair.split('='));
  return new Map(pairs.map(([name = '', digest = '']) => [name, digest]));
}

/**
 * Returns the changed variables that the last line names. The earlier values are unknown, so the rows of this start
 * show whether the program uses an assigned one.
 */
export async function notableVariables(invocation: Invocation, start: Start, job: JobJson): Promise<readonly string[]> {
  const changed = changedVariables(invocation, job);
  const hasRun = job.progress.done > start.job.progress.done;
  const filled = hasRun ? await recordFilledFolders(invocation, job, changed) : filledFolders(job);
  const assigned = assignedVariables(invocation.host.environment).filter(([name]) => changed.includes(name));
  const uses = hasRun && assigned.length > 0 ? await usesOf(invocation, job, assigned) : null;
  const named = [...namedVariables(invocation.work), ...keyModesOf(invocation.host, job).keys()];
  return changed.filter((name) => filled.includes(name) || (uses?.get(name) ?? named.includes(name)));
}

function filledFolders({ labels }: JobJson): readonly string[] {
  const pairs = (labels[VARIABLES_LABEL] ?? '').split(' ');
  return pairs.flatMap((pair) => (pair.endsWith(HAS_FILES) ? pair.split('=', 1) : []));
}

/** Returns the scratch folders in which rows have left files. The label keeps them for a start that runs no row. */
async function recordFilledFolders(
  invocation: Invocation,
  job: JobJson,
  changed: readonly string[],
): Promise<readonly string[]> {
  const known = filledFolders(job);
  const assigned = assignedVariables(invocation.host.environment);
  // Without a scheduler, TMPDIR rarely changes, and may be large.
  const mayChange = assigned.some(([name]) => name !== 'TMPDIR' || changed.includes(name));
  if (!mayChange || job.labels[VARIABLES_LABEL] === undefined) return known;
  const added = assigned
    .filter(([name]) => SCRATCH_FOLDERS.includes(name) && !known.includes(name))
    .flatMap(([name, folder]) => (hasNewFiles(folder, performance.timeOrigin) ? name : []));
  const filled = [...known, ...added];
  if (added.length > 0)
    await invocation.engine.client.label(job.id, { labels: variablesLabel(invocation, job, filled) });
  return filled;
}

/** Tells for each variable whether an answer has its value, or a path has its id. Returns null if that is unknown. */
async function usesOf(
  { host, engine, work, signal }: Invocation,
  job: JobJson,
  assigned: readonly (readonly [name: string, value: string])[],
): Promise<ReadonlyMap<string, boolean> | null> {
  const result = await resultBytes(engine.client, job.id, signal);
  if (result === null) return null;
  const text = commandText(work).replace(VARIABLE, (_, name: string) => host.environment[name] ?? '');
  const paths = text.split(/[\s<>="';]+/).map((word) => resolve(word.replace(/\{.*/, '')));
  const use = new VolatileUse(new Map(assigned.map(([name, value]) => [name, [value]])), paths);
  use.searchAnswers(result);
  use.searchFiles(true);
  return new Map(assigned.map(([name]) => [name, use.names.has(name)]));
}

/** Returns null if the result is too large or cannot be read. */
async function resultBytes(client: RunClient, id: string, signal: AbortSignal): Promise<Buffer | null> {
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  try {
    for await (const piece of (await client.results.get(id, { partial: true, signal })).body) {
      pieces.push(piece);
      bytes += piece.length;
      if (bytes > SEARCHED_BYTES_MAX) return null;
    }
  } catch (thrown) {
    if (!(thrown instanceof PolarisError && thrown.code === 'NO_RESULT')) return null;
  }
  return Buffer.concat(pieces);
}

function commandText({ request }: Command['work']): string {
  return [partOf(request.metadata, ['command'])].flat().join(' ');
}

export function namedVariables(work: Command['work']): string[] {
  return work.request.name === 'exec' ? Array.from(commandText(work).matchAll(VARIABLE), ([, name = '']) => name) : [];
}

/** Returns the digests of the command's variables. Empty on a cluster, whose workers have their own variables. */
function digestsOf({ host, backend, work }: Command, job: JobJson | null): ReadonlyMap<string, string> {
  const { request } = work;
  if (backend.scope !== null) return new Map();
  const runsCode = request.name === 'exec' || work.codePaths !== null;
  const names = runsCode ? [...namedVariables(work), ...SCRATCH_FOLDERS] : [];
  const values = new Map<string, string | null>(names.map((name) => [name, host.environment[name] ?? null]));
  // A request gets a variable only as a secret.
  if (runsCode || JSON.stringify(request.metadata).includes('{secret.'))
    for (const [name, mode] of keyModesOf(host, job)) if (!values.has(name)) values.set(name, mode);
  const own = [...values].filter(([name]) => partOf(request.metadata, ['env', name]) === undefined);
  return new Map(own.map((pair) => [pair[0], hash('sha256', JSON.stringify(pair)).slice(0, DIGEST_DIGITS)]));
}

/** A credential without a mode is included only if the job has recorded its variable, since a label has little room. */
function keyModesOf({ environment }: Command['host'], job: JobJson | null): Map<string, string> {
  const recorded = recordedDigests(job);
  const hadMode = (name: string): boolean => recorded.has(name) && hasCredentialName(name, 'setting');
  const modeOf = (name: string, value: string): string => keyModeOf(value) || (value && hadMode(name) ? NO_MODE : '');
  const modes = Object.entries(environment).map(([name, value = '']) => [name, modeOf(name, value)] as const);
  return new Map(modes.filter(([name, mode]) => mode !== '' && /^\w+$/.test(name)));
}
