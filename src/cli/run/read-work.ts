/**
 * Parses the arguments of `polaris run` into the options of its work, and reads its input.
 */

import { existsSync, statSync } from 'node:fs';
import { extname } from 'node:path';
import { PolarisError } from '../../base/errors.ts';
import { SCRIPT_FILE } from '../../client/code/code-source.ts';
import type { Archive } from '../../jobtype/code/archive.ts';
import { isResultName } from '../../protocol/api/job-tables.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { checkRunName } from '../../protocol/api/named-run.ts';
import { countText } from '../../protocol/api/point-names.ts';
import { stdoutOf } from '../../protocol/api/program-result.ts';
import { describeWork } from '../../run/describe-work.ts';
import { FOLDER } from '../../run/folder/local-runs.ts';
import { isOwnPath } from '../../run/folder/own-paths.ts';
import { RunFolder } from '../../run/folder/run-folder.ts';
import type { Input } from '../../run/model/input.ts';
import type { CodePaths, Submission } from '../../run/model/submission.ts';
import type { Scope, Work } from '../../run/model/work.ts';
import { UUID_V4 } from '../../state/model/options.ts';
import { archiveOf, codePathsOf, namesCode, outputLabels } from '../job/job-code.ts';
import { fileOptionOf, MANY_FILES, namesFile, readInput } from '../job/job-input.ts';
import { submissionOf, withStart } from '../job/job-request.ts';
import { withNumbers, withProgramDefaults } from '../job/program-defaults.ts';
import { checkListMeant, namesType, needsStdin, programLineOf, warnOfProgram } from '../job/program-line.ts';
import { clusterTypes, localTypes } from '../job/request/known-types.ts';
import { type CliArguments, listOf, settingsOf, textOf } from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';
import { hostOf } from './cli-host.ts';

/** Refuses `--after` for a local run, whose node knows no jobs of other runs. */
const NO_OTHER_JOBS = {
  show: () => Promise.reject(new PolarisError('USAGE', '--after needs a cluster; here, join two commands with &&')),
};

/** @param scope null for a run in the folder. @throws PolarisError USAGE, and as `submissionOf` and `readInput` */
export async function workOf(io: CliIo, args: CliArguments, scope: Scope | null): Promise<Work> {
  const [isAgain, isDryRun] = [args['again'] === true, args['dry-run'] === true];
  const isAmend = args['amend'] === true;
  if (isAmend && isAgain) throw new PolarisError('USAGE', '--amend continues a job, and --again starts one: choose');
  const isReuse = args['reuse'] === true;
  const id = textOf(args, 'id')?.toLowerCase();
  if (id !== undefined && isAgain) throw new PolarisError('USAGE', '--again needs a new id: leave out --id');
  if (id !== undefined && !UUID_V4.test(id)) throw new PolarisError('USAGE', '--id must be a UUIDv4');
  const runName = runNameOf(args);
  checkOperands(args);
  const line = await programLineOf(io, args);
  const { args: named, lists } = line;
  const types = scope === null ? localTypes(settingsOf(io, args)) : clusterTypes(scope.client);
  const isInPlace = scope === null && args['on'] === undefined;
  const submission = await submissionOf(io, named, types, isInPlace);
  const machines = machinesOf(args, submission);
  const codePaths = codePathsOf(named);
  const typed = await withStart(io, { ...args, id }, scope?.client ?? NO_OTHER_JOBS, submission);
  const source = lists === null ? (typed.input ?? defaultSource(io, typed)) : '-';
  const withDefaults = (program: Submission) => withProgramDefaults(program, source !== null, lists?.row);
  const numbered = typed.name === 'exec' ? withNumbers(typed, source !== null) : typed;
  const complete = typed.name === 'exec' ? withDefaults(numbered) : typed;
  warnOfProgram(io, line, complete);
  if (source !== null) checkPaired(args, complete);
  const outputs = codePaths === null ? {} : outputLabels(io, codePaths);
  const request =
    Object.keys(outputs).length === 0 ? complete : { ...complete, labels: { ...complete.labels, ...outputs } };
  const isFile = source !== null && (scope === null || namesFile(source));
  const fileOption = isFile ? null : fileOptionOf(args);
  if (fileOption !== null) throw new PolarisError('USAGE', `--${fileOption} needs a file or stdin as input`);
  const input = isFile
    ? ((await lists?.read(io)) ?? (await resultOfFolder(io, source)) ?? (await readRows(io, args, source, scope)))
    : null;
  try {
    checkListMeant(line, input);
    return await describeWork(scope, {
      request,
      codePaths,
      source,
      input,
      machines,
      isAgain,
      isAmend,
      isReuse,
      isDryRun,
      ...(numbered !== typed && { unnumbered: () => withDefaults(typed) }),
      runName,
      ...(scope === null && otherArchiveOf(submission, codePaths, isInPlace)),
      fileTemplates: listOf(named, 'files'),
      readLines: (bytes) => readInput({ ...io, stdin: () => bytes }, {}, '-'),
    });
  } catch (thrown) {
    await input?.dispose();
    throw thrown;
  }
}

function otherArchiveOf({ code }: Submission, paths: CodePaths | null, isInPlace: boolean): Pick<Work, 'otherArchive'> {
  const isJavaScript = code?.manifest.kind === 'function' || code?.manifest.kind === 'type';
  if (paths === null || !isJavaScript || paths.folder !== undefined) return {};
  let archived: Promise<Archive | undefined> | undefined;
  return { otherArchive: () => (archived ??= archiveOf({ ...paths, isInPlace: !isInPlace }).catch(() => undefined)) };
}

/** @throws PolarisError USAGE */
function runNameOf(args: CliArguments): string | undefined {
  if (args['run-name'] === undefined) return undefined;
  const name = textOf(args, 'run-name') ?? '';
  checkRunName(name);
  if (args['id'] !== undefined)
    throw new PolarisError('USAGE', '--run-name needs a new id for each job: leave out --id');
  return name;
}

/** @throws PolarisError USAGE */
function machinesOf(args: CliArguments, { name, code }: Submission): Work['machines'] {
  const [on = [], env = []] = ['on', 'env'].map((flag) => listOf(args, flag));
  if (on.length === 0) return undefined;
  const isSent = code !== undefined && code.manifest.kind !== 'files';
  if (name === 'exec' || name === 'http' || (isSent && name !== 'sql')) return { on, env };
  throw new PolarisError('USAGE', `--on takes functions, programs, http, and job types by their path, but not ${name}`);
}

async function readRows(io: CliIo, args: CliArguments, source: string, scope: Scope | null): Promise<Input> {
  const input = await readInput(io, args, source, scope === null ? isOwnPath : undefined);
  const { leftOut, label } = input;
  if (leftOut > 0) {
    const paths = countText(leftOut, 'path');
    io.stderr.write(`polaris: left out ${paths} of ${plainText(label)}: ${FOLDER}/ has the state of the runs\n`);
  }
  return input;
}

/** @throws PolarisError USAGE */
function checkOperands(args: CliArguments): void {
  const first = textOf(args, 'name') ?? '';
  const rest = listOf(args, 'fields');
  const hasProgram = listOf(args, '--').length > 0;
  // The shell has expanded a pattern such as `--input data/*.json`.
  const input = textOf(args, 'input');
  const isMoreInput = (word: string): boolean =>
    input !== null && extname(input) !== '' && extname(word) === extname(input) && existsSync(word);
  if (!hasProgram && rest.some((word) => !word.includes('=') && isMoreInput(word)))
    throw new PolarisError('USAGE', `--input takes one file. ${MANY_FILES}`);
  if (
    !hasProgram &&
    (!namesType(args) || (/[/ ]/.test(first) && !isCodeOrFolder(first)) || rest.some((word) => !word.includes('=')))
  ) {
    throw new PolarisError(
      'USAGE',
      'put a program behind --, as in `polaris run -- gzip {}`, or name a function, or a job type and its fields, as in `polaris run ./score.ts` and `polaris run sql table=users …`. To run each line of the input as a command, end with `-- sh -c {}`',
    );
  }
}

/**
 * Refuses to pair input rows with output that is not per row. The node would refuse that only after programs have
 * started.
 * @throws PolarisError USAGE
 */
function checkPaired(args: CliArguments, { name, metadata = {} }: Submission): void {
  const flag = ['all-rows', 'with-input'].find((each) => args[each] === true);
  if (flag === undefined || stdoutOf({ name, metadata }) !== 'bytes' || metadata['perPoint'] === true) return;
  throw new PolarisError(
    'USAGE',
    `--${flag} needs the output of each row, but this program prints for many rows at once; add perPoint=true for a program per row`,
  );
}

/** False for other files, as in `polaris run ./mail.sh`, where the user has forgotten the `--`. */
function isCodeOrFolder(word: string): boolean {
  const isOtherFile = existsSync(word) && statSync(word).isFile() && !SCRIPT_FILE.test(word) && !word.endsWith('.py');
  return namesCode(word) && !isOtherFile;
}

/** @throws PolarisError USAGE in place of a silent wait for the keyboard */
function defaultSource(io: CliIo, request: Submission): string | null {
  if (!needsStdin(request)) return null;
  if (io.isStdinTerminal?.() !== true) return '-';
  throw new PolarisError(
    'USAGE',
    'there is nothing to work on: pipe a list into the command, or give --input FILE, or --start A --end B',
  );
}

/** `ID.result` of another run of this folder; null if the word means something else. */
async function resultOfFolder(io: CliIo, source: string): Promise<Input | null> {
  if (!isResultName(source) || existsSync(source)) return null;
  const { readRunResult } = await import('../../run/folder/run-result.ts');
  return readRunResult(hostOf(io), new RunFolder(), source, (bytes) =>
    readInput({ ...io, stdin: () => bytes }, { type: 'arrow' }, '-'),
  );
}
