/**
 * Compares what a job type observes with what it observes under the reference: Node.js for a JavaScript
 * project, and tsx for a TypeScript project.
 *
 * Every field must be equal, also the error of a probe that throws. A project that the reference cannot run must fail too.
 */
import { isDeepStrictEqual } from 'node:util';

export type Outcome =
  | { readonly kind: 'ran'; readonly fields: Readonly<Record<string, unknown>> }
  | { readonly kind: 'failed'; readonly error: string };

/** Returns one line for each difference. */
export function findMismatches(reference: Outcome, build: Outcome): string[] {
  if (reference.kind === 'failed')
    return build.kind === 'failed' ? [] : [`load: it runs, but the reference got ${reference.error}`];
  if (build.kind === 'failed') return [`load: the reference runs it, but got ${build.error}`];
  return Object.keys({ ...reference.fields, ...build.fields }).flatMap((field) => {
    const [expected, actual] = [reference.fields[field], build.fields[field]];
    if (isDeepStrictEqual(expected, actual)) return [];
    return [`${field}: expected ${JSON.stringify(expected)}, got ${JSON.stringify(actual)}`];
  });
}
