/**
 * polaris job types [NAME]: the job types of the cluster, or without one the bundled types; with a name, the fields of
 * that type.
 */

import { PolarisError } from '../../base/errors.ts';
import { nearestName } from '../../base/text/nearest-name.ts';
import type { Archive } from '../../jobtype/code/archive.ts';
import type { JobTypeJson } from '../../protocol/api/job-types.ts';
import { isFunction } from '../../state/model/job-code.ts';
import {
  ANSWER_OPTIONS,
  type CliArguments,
  type CliCommand,
  connect,
  settingsOf,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { type Column, printList } from '../terminal/fitted-table.ts';
import { helpWidth } from '../terminal/help-text.ts';
import type { CliIo } from '../terminal/io.ts';
import { renderJson } from '../terminal/render.ts';
import { warn } from '../terminal/warnings.ts';
import { archiveOf, namesCode, typeOfCode } from './job-code.ts';
import { bundledTypes, localTypes } from './request/known-types.ts';

/** Timeout for the default address: without `--url` there may be no node, and the list should not wait for one. */
const DEFAULT_NODE_MS = 500;

const COLUMNS: readonly Column<JobTypeJson>[] = [{ title: 'name' }, { title: 'description', cutTo: 20 }];

export const jobTypes: CliCommand = {
  command: 'types [name]',
  describe: 'List the job types, or show the fields of one',
  operands: { name: { type: 'string', describe: 'Job type, such as sql' } },
  options: ANSWER_OPTIONS,
  examples: [['$0 job types http', 'its fields, and examples']],
  async run(io, args) {
    const name = textOf(args, 'name');
    if (name === null) return printList(io, args, 'jobTypes', COLUMNS, await typesOf(io, args));
    if (wantsJson(args)) io.stdout.write(renderJson((await typeNamed(io, args, name)).type));
    else io.stdout.write(`${await typeHelp(io, args, name, 'polaris job submit')}\n`);
    return 0;
  },
};

/** @param command as in `describeType`. @throws PolarisError UNKNOWN_JOB_TYPE */
export async function typeHelp(io: CliIo, args: CliArguments, name: string, command: string): Promise<string> {
  const { describeFunction, describeType } = await import('./request/type-help.ts');
  const { type, code } = await typeNamed(io, args, name);
  return (isFunction(code?.manifest) ? describeFunction : describeType)(type, command, helpWidth(io.stdout));
}

/**
 * A type of this build or of `--jobs` needs no node, unless the call names a cluster, where it may be another version.
 */
async function typeNamed(
  io: CliIo,
  args: CliArguments,
  name: string,
): Promise<{ type: JobTypeJson; code?: Archive | null }> {
  const code = namesCode(name) ? await archiveOf({ entry: name, isInPlace: true }) : null;
  const sent = code && typeOfCode(code);
  // Name the type by the given path, so that its examples use that path.
  if (sent !== null) return { type: { ...sent, name }, code };
  const settings = settingsOf(io, args);
  const local = settings.url === undefined ? await localTypes(settings)(name) : undefined;
  const types = local === undefined ? await typesOf(io, args) : [local];
  const type = types.find((each) => each.name === name);
  if (type !== undefined) return { type };
  const nearest = nearestName(
    name,
    types.map((each) => each.name),
  );
  const meant = nearest === null ? '' : `; did you mean "${nearest}"?`;
  throw new PolarisError('UNKNOWN_JOB_TYPE', `there is no job type "${name}"${meant}`);
}

async function typesOf(io: CliIo, args: CliArguments): Promise<readonly JobTypeJson[]> {
  const settings = settingsOf(io, args);
  const isGuess = settings.url === undefined;
  try {
    return await (await connect(io, settings)).jobTypes(isGuess ? { timeoutMs: DEFAULT_NODE_MS } : {});
  } catch (thrown) {
    if (!(thrown instanceof PolarisError)) throw thrown;
    // The default port may belong to a node of another account.
    if (!thrown.row.retry && !(isGuess && thrown.code === 'FOREIGN_ACCOUNT')) throw thrown;
    const isWorthSaying = !isGuess || thrown.code !== 'UNREACHABLE';
    if (isWorthSaying) warn(io, `only the bundled job types are known: ${thrown.detail}`);
    return bundledTypes();
  }
}
