/**
 * `ID.result`: the result of a job, in a place that takes the name of a dataset.
 */
const RESULT_NAME = /^([0-9a-f][0-9a-f-]{0,35})\.result$/i;

/** The job id in such a name, which may be shortened; null for another name. */
export function jobOfResultName(name: string): string | null {
  return RESULT_NAME.exec(name)?.[1]?.toLowerCase() ?? null;
}

export function isResultName(name: string): boolean {
  return RESULT_NAME.test(name);
}
