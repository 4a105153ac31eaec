/**
 * Set-up: all that a worker does before the code of a job can begin a point. It fetches and unpacks sent code, and imports the
 * module or starts the interpreter.
 *
 * A set-up that fails releases its task, so it costs no attempt and leaves no uncertain point.
 */

/** Thrown while no point of the task is in progress. */
export class SetUpError extends Error {
  /** Another try on this worker would fail as well, as after an error at the import. Not so after a fetch or with a full disk. */
  readonly isLasting: boolean;

  constructor(message: string, { isLasting, cause }: { readonly isLasting: boolean; readonly cause?: unknown }) {
    super(message, { cause });
    this.isLasting = isLasting;
  }
}
