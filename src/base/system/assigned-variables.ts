/**
 * The environment variables that the system or a scheduler sets for each invocation of a program.
 * polarisd/code/_masker.py has the same lists.
 */

export const JOB_IDS: readonly string[] = [
  'SLURM_JOB_ID',
  'SLURM_JOBID',
  'SLURM_ARRAY_JOB_ID',
  'PBS_JOBID',
  'LSB_JOBID',
  'INVOCATION_ID',
];
export const SCRATCH_FOLDERS: readonly string[] = ['SLURM_TMPDIR', 'TMPDIR'];

export type Environment = Readonly<Record<string, string | undefined>>;
export type Assigned = readonly (readonly [variable: string, value: string])[];

/** The longest value comes first, since a folder may contain the id. */
export function assignedVariables(environment: Environment): Assigned {
  const read = (name: string): string => {
    const value = environment[name] ?? '';
    // PBS appends the index of an array to the id, in brackets. In a path, they are part of a name.
    return JOB_IDS.includes(name) ? value.replace(/\[.*/, '') : value.replace(/\/+$/, '');
  };
  return [...JOB_IDS, ...SCRATCH_FOLDERS]
    .map((name) => [name, read(name)] as const)
    .filter(([, value]) => value !== '')
    .sort(([, one], [, other]) => other.length - one.length);
}
