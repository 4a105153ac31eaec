/**
 * The environment variables that the command line of a local program names, as in `echo $MODEL`.
 *
 * Another value may change the answers, so a label records the values. It has 16 bits of a digest of each, too few to
 * identify a secret.
 *
 * What differs at an unattended restart is no change: the values that a scheduler assigns, the path of a moved folder,
 * and a renewed credential. Of a credential, named or not, only the mode is recorded, since a key that stops being a
 * test key sends the further rows to another account.
 */

import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { orNull } from '../../base/failures/or-null.ts';
import { assignedVariables, type Environment, JOB_IDS, SCRATCH_FOLDERS } from '../../base/system/assigned-variables.ts';
import { statsAt } from '../../base/system/file-version.ts';
import { hasCredentialName, isCredential, keyModeOf, NO_MODE } from '../../base/text/credentials.ts';
import { withoutPasswords } from '../../base/text/passwords.ts';
import { MIB } from '../../base/units.ts';
import { partOf } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { LABEL_VALUE_LENGTH_MAX } from '../../state/model/annotations.ts';
import type { Invocation } from '../model/backend.ts';

/** Label with pairs such as `MODEL=3fa1`, separated by spaces. */
const VARIABLES_LABEL = 'polaris-variables';
const VARIABLE = /\$\{?([A-Za-z_]\w*)\}?/g;
const DIGEST_DIGITS = 4;
/** A larger program is compiled, and the names in it are those of its libraries. */
const SCRIPT_BYTES_MAX = MIB;
const KEY_MODES = ['test', 'TEST', 'live', NO_MODE];
const FREE = [...JOB_IDS, ...SCRATCH_FOLDERS, 'PWD'];

type Command = Pick<Invocation, 'host' | 'backend' | 'work'>;

interface Variable {
  readonly name: string;
  /** The label gets the digest of this text. It is null for a variable that is not set. */
  readonly text: string | null;
  readonly isKey: boolean;
}

/** @param before the job whose done rows are kept */
export function variablesLabel(command: Command, before: JobJson | null): { readonly [VARIABLES_LABEL]?: string } {
  let value = '';
  for (const { name, text } of variablesOf(command, before)) {
    const longer = `${value} ${name}=${digestOf(name, text)}`.trim();
    if (longer.length <= LABEL_VALUE_LENGTH_MAX) value = longer;
  }
  return value === '' ? {} : { [VARIABLES_LABEL]: value };
}

/** Returns the variables that had another value for the job than they have now. */
export function changedVariables(command: Command, job: JobJson): readonly string[] {
  const recorded = recordedDigests(job);
  return variablesOf(command, job).flatMap(({ name, text, isKey }) => {
    const had = (value: string | null): boolean => recorded.get(name) === digestOf(name, value);
    if (!recorded.has(name) || had(text)) return [];
    // A stored label may have the digest of the whole value.
    const hasChanged = isKey ? KEY_MODES.some(had) : !had(command.host.environment[name] ?? null);
    return hasChanged ? name : [];
  });
}

/** Returns the variables that the command line names, and the scratch folders of a scheduler that its scripts name. */
export async function usedVariables(work: Command['work'], environment: Environment): Promise<string[]> {
  const assigned = assignedVariables(environment).map(([name]) => name);
  if (work.programVersion === null || assigned.every((name) => name === 'TMPDIR')) return namedVariables(work);
  const { programFiles } = await import('./program-version.ts');
  const scripts = programFiles(work.request.metadata).filter((file) => (statsAt(file)?.size ?? 0) <= SCRIPT_BYTES_MAX);
  const text = scripts.map((file) => orNull(() => readFileSync(file, 'latin1'))).join('\n');
  return [
    ...namedVariables(work),
    ...SCRATCH_FOLDERS.filter((name) => new RegExp(`\\b${name}\\b`).test(text) && !text.includes('\0')),
  ];
}

function namedVariables({ request }: Command['work']): string[] {
  const text = request.name === 'exec' ? [partOf(request.metadata, ['command'])].flat().join(' ') : '';
  return Array.from(text.matchAll(VARIABLE), ([, name = '']) => name);
}

function recordedDigests(job: JobJson | null): ReadonlyMap<string, string> {
  const pairs = (job?.labels[VARIABLES_LABEL] ?? '').split(' ').map((pair) => pair.split('='));
  return new Map(pairs.map(([name = '', digest = '']) => [name, digest]));
}

function digestOf(name: string, text: string | null): string {
  return hash('sha256', JSON.stringify([name, text])).slice(0, DIGEST_DIGITS);
}

/** Empty on a cluster, whose workers have their own variables. */
function variablesOf({ host, backend, work }: Command, job: JobJson | null): readonly Variable[] {
  const { request } = work;
  const { environment } = host;
  // A request gets a variable only as a secret.
  const readsVariables =
    request.name === 'exec' || work.codePaths !== null || JSON.stringify(request.metadata ?? {}).includes('{secret.');
  if (backend.scope !== null || !readsVariables) return [];
  const named = namedVariables(work);
  const recorded = recordedDigests(job);
  const variableOf = (name: string): Variable[] => {
    const value = environment[name];
    if (value === undefined) return [{ name, text: null, isKey: false }];
    const mode = keyModeOf(value);
    if (mode !== '') return [{ name, text: mode, isKey: true }];
    // A credential without a mode is included only where it is needed, since a label has little room.
    const isKey = named.includes(name)
      ? isCredential(name, value, 'setting')
      : value !== '' && recorded.has(name) && hasCredentialName(name, 'setting');
    if (isKey) return [{ name, text: NO_MODE, isKey }];
    return named.includes(name) ? [{ name, text: lastingPart(value, environment), isKey }] : [];
  };
  return [...new Set([...named, ...Object.keys(environment)])]
    .filter(
      (name) => /^\w+$/.test(name) && !FREE.includes(name) && partOf(request.metadata, ['env', name]) === undefined,
    )
    .flatMap(variableOf);
}

/** Leaves out the parts of a value that differ at an unattended restart. */
function lastingPart(value: string, environment: Environment): string {
  const parts = [['PWD', process.cwd()] as const, ...assignedVariables(environment)].filter(([, part]) => part !== '/');
  const whole = (part: string) => new RegExp(`(?<![A-Za-z\\d])${part.replace(/\W/g, '\\$&')}(?![A-Za-z\\d])`, 'g');
  return parts.reduce((text, [name, part]) => text.replace(whole(part), `{${name}}`), withoutPasswords(value));
}
