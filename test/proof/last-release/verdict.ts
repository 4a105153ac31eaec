/**
 * Compares the results of the release's tests with the list of those that differ, which are skipped.
 */
import type { Difference } from './difference.ts';

/** One file in the JSON report of Vitest. */
export interface FileResult {
  readonly name: string;
  readonly status: string;
  /** The error of the file itself, such as a failed import. It is empty if there is none. */
  readonly message: string;
  readonly assertionResults: readonly {
    readonly fullName: string;
    readonly status: string;
    readonly failureMessages: readonly string[];
  }[];
}

export interface Verdict {
  readonly counts: Record<'passed' | 'listed' | 'skipped', number>;
  /** The check fails unless this is empty. */
  readonly problems: string[];
}

export function judge(results: readonly FileResult[], differences: readonly Difference[]): Verdict {
  const counts = { passed: 0, listed: 0, skipped: 0 };
  const problems: string[] = [];
  const unmatched = new Set(differences);
  for (const { name, status, message, assertionResults: tests } of results) {
    const hasFailedHook = status === 'failed' && tests.every((test) => test.status !== 'failed');
    if (message !== '' || hasFailedHook) problems.push(`${name} failed outside its tests: ${message}`);
    for (const { fullName, status, failureMessages } of tests) {
      const difference = differences.find(({ file, test }) => file === name && test === fullName);
      if (difference !== undefined) unmatched.delete(difference);
      if (status === 'passed') counts.passed++;
      else if (difference !== undefined) counts.listed++;
      else if (status === 'skipped') counts.skipped++;
      else problems.push(`${name}: ${fullName}\n  ${failureMessages[0]?.split('\n')[0] ?? 'It did not finish.'}`);
    }
  }
  for (const { file, test } of unmatched) problems.push(`An entry in differences/ names no test: ${file}: ${test}`);
  if (counts.passed === 0) problems.push('No test has passed.');
  return { counts, problems };
}
