/**
 * Set-up: all that a worker does before the code of a job can begin a point. It fetches and unpacks sent code, and
 * imports the module or starts the interpreter.
 *
 * A set-up that fails releases its task, so it costs no attempt and leaves no uncertain point.
 */
import { errorCodeOf, errorText, waitReason } from '../../../base/errors.ts';
import type { SetUpFailure } from '../../../protocol/wire/messages.ts';
import type { JobCode } from '../../../state/model/job-code.ts';
import { placeIn } from './source-lines.ts';
import { sourceDirOf, type UnpackedCode } from './unpacked-code.ts';

/** Time limit for importing a module. */
export const IMPORT_MS = 60_000;
/** Time limit for the set-up of a Python job, whose command may install packages first. */
export const PYTHON_SET_UP_MS = 600_000;

export function setUpMsOf({ kind }: Pick<JobCode, 'kind'>): number {
  return kind === 'python' ? PYTHON_SET_UP_MS : IMPORT_MS;
}

/** The fields of a task's ending that describe a failed set-up. */
export interface FailedSetUp {
  readonly error: string;
  readonly setUp: SetUpFailure;
}

/** Thrown while no point of the task is in progress. */
export class SetUpError extends Error {
  /**
   * True if a retry on this worker would fail too, as after an import error. False for a failed fetch or a full disk.
   */
  readonly isLasting: boolean;

  constructor(message: string, { isLasting, cause }: { readonly isLasting: boolean; readonly cause?: unknown }) {
    super(message, { cause });
    this.isLasting = isLasting;
  }
}

/** @param code if it is given, the error names its failing line */
export function failedSetUp(thrown: unknown, code?: UnpackedCode): FailedSetUp {
  if (thrown instanceof SetUpError) return { error: thrown.message, setUp: thrown.isLasting ? 'lasting' : 'transient' };
  const outage = waitReason(thrown);
  if (outage !== null) return { error: outage, setUp: 'transient' };
  const place = code === undefined ? '' : placeIn(thrown, sourceDirOf(code));
  const advice = missingModuleAdvice(thrown, code);
  return {
    error: `${place}${errorText(thrown) || 'its import threw something without a message'}${advice}`,
    setUp: 'lasting',
  };
}

/**
 * Returns advice to append if sent code lacks a module, or else an empty string. A bundle has only what the code imports
 * by name, and not what a package loads by its path, such as a transport of pino.
 *
 * @param sent is undefined for other code
 */
export function missingModuleAdvice(thrown: unknown, sent: UnpackedCode | undefined): string {
  const isMissing =
    /^(?:ERR_)?MODULE_NOT_FOUND$/.test(String(errorCodeOf(thrown))) ||
    errorText(thrown).startsWith('Module not found in bundle');
  return isMissing && sent !== undefined && sent.sourceDir === undefined
    ? '. Sent code is a bundle without that module: install it as a job type, with --jobs DIR'
    : '';
}
