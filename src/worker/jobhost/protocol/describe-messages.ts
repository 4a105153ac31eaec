/**
 * What a node asks of the process that describes job types, and what that process may find.
 */

export interface DescribeOrder {
  /** Absolute paths. */
  readonly modules: readonly string[];
  /** The path of the snapshot of an installed type, or null for the empty one. Absent for sent code. */
  readonly snapshot?: string | null | undefined;
}

/**
 * Why a module is no job type.
 * - `link`: a module cannot be found, parsed or compiled, or lacks an export.
 * - `value`: the code has used a variable or a value that does not exist.
 * - `thrown`: the code has thrown another error.
 * - `exports`: the module has loaded, but exports no valid job type.
 */
export type LoadFailure = 'link' | 'value' | 'thrown' | 'exports';
