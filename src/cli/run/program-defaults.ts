/**
 * The metadata and options with which a program behaves as in the loop that `polaris run` replaces.
 */
import { isOfPoint } from '../../api/program-placeholders.ts';
import { PolarisError } from '../../base/errors.ts';
import type { SubmitOptions, SubmitRequest } from '../../client/polaris-client.ts';
import { findScript, takesArgument } from '../../jobhost/process/program-shell.ts';
import { CommandTemplate } from '../../jobhost/process/program-template.ts';
import type { Submission } from '../job/job-request.ts';

/** One word that no program is called, such as `grep x {} | wc -l`. */
const SCRIPT = /^(?=.*\s).*[{|&;<>$]/s;

/** @param hasRows whether the job has an input. @throws PolarisError BAD_METADATA */
export function withProgramDefaults(request: Submission, hasRows: boolean): Submission {
  const { metadata: given = {} } = request;
  const { command: words, stdin, stays } = given;
  const isText = (word: unknown): word is string => typeof word === 'string';
  // The node says what is wrong with any other command.
  if (!isText(words) && !(Array.isArray(words) && words.every(isText))) return request;
  if (stays === true) return request;
  const isScript = given['shell'] ?? (words.length === 1 && SCRIPT.test(words[0] ?? ''));
  const isPerRange = given['perPoint'] === false;
  // Read as a worker will read it, so that exactly the placeholders count that are filled in.
  const { names } = new CommandTemplate([words].flat(), isScript === true, isPerRange ? 'task' : 'point');
  const namesWork = names.some((name) => isOfPoint(name) || name === 'start' || name === 'end');
  // As with parallel and xargs, a command that names no row gets it as its last argument.
  const lacksRow = hasRows && stdin === undefined && !isPerRange && !namesWork;
  const command = lacksRow ? withLastArgument(words, isScript === true) : words;
  const defaults = {
    stdout: 'bytes',
    ...(isScript === true && { shell: true }),
    ...((lacksRow || names.some(isOfPoint)) && { perPoint: true }),
  };
  return { ...request, metadata: { ...defaults, ...given, command } };
}

/**
 * Options of a new job that its command does not give. A program per point runs once, as in a loop: the next call repeats what failed,
 * and exit code 75 asks for a retry. With at-most-once a crash makes all claimed points uncertain, so few are claimed ahead.
 *
 * @param cores of the local node; null on a cluster
 */
export function defaultOptions({ name, metadata, options }: SubmitRequest, cores: number | null): SubmitOptions {
  if (name !== 'exec' || metadata?.['perPoint'] !== true) return {};
  const commitEvery = 2 * (Number(options?.parallel) || cores || 1);
  return {
    maxAttempts: 1,
    ...(cores !== null && { parallel: cores }),
    ...(options?.delivery === 'at-most-once' && { commitEvery }),
  };
}

function withLastArgument(command: string | readonly string[], isScript: boolean): string | readonly string[] {
  const words = [command].flat();
  if (!isScript) {
    // The word after the script of `sh -c` is only its `$0`.
    const isLost = findScript(words)?.index === words.length - 1 && !/\$\{?0/.test(words.at(-1) ?? '');
    if (isLost) throw noPlaceForRow('a shell does not pass it to the commands after -c');
    return typeof command === 'string' ? `${command} {}` : [...words, '{}'];
  }
  const script = words.join(' ').trimEnd();
  if (!takesArgument(script)) throw noPlaceForRow('no argument can follow its end');
  return typeof command === 'string' ? `${script} {}` : [`${script} {}`];
}

function noPlaceForRow(why: string): PolarisError {
  const advice = 'write {} where the row belongs, or pass it on stdin with stdin=text';
  return new PolarisError('BAD_METADATA', `the script has no placeholder for the row, and ${why}; ${advice}`);
}
