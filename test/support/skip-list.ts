/**
 * Ends a run with the tests that were skipped, by the program that would run them (needs.ts). After
 * .ci/install-all, the run fails if such a program is missing.
 */
import type { Reporter, TestModule } from 'vitest/node';
import { describeNeed, isInstalledFor, type Need } from './needs.ts';

interface Skipped {
  readonly file: string;
  readonly missing: readonly Need[];
}

export class SkipList implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const skipped = modules.flatMap((module) =>
      Array.from(module.children.allTests(), (test) => ({
        file: module.relativeModuleId,
        missing: test.meta().missing ?? [],
      })),
    );
    process.stdout.write(skipList(skipped));
    const uninstalled = uninstalledNeeds(skipped, process.env['INSTALLED_TIER']);
    if (uninstalled.length === 0) return;
    process.stdout.write(`FAIL: tests that should have run were skipped for want of ${uninstalled.join(', ')}\n`);
    process.exitCode = 1;
  }
}

/** A test that misses nothing has run, or was left out by a filter, and is not listed. */
export function skipList(skipped: readonly Skipped[]): string {
  const lines = [...new Set(skipped.flatMap(({ missing }) => missing))].sort().flatMap((need) => {
    const files = skipped.filter(({ missing }) => missing.includes(need)).map(({ file }) => file);
    const count = (file: string): number => files.filter((other) => other === file).length;
    return [`  ${describeNeed(need)}`, ...[...new Set(files)].sort().map((file) => `    ${count(file)} in ${file}`)];
  });
  return lines.length === 0 ? '' : `Skipped tests, by what would run them:\n${lines.join('\n')}\n`;
}

/** Returns what is missing although .ci/install-all has run for this tier. */
export function uninstalledNeeds(skipped: readonly Skipped[], tier: string | undefined): Need[] {
  const missing = [...new Set(skipped.flatMap((test) => test.missing))];
  return missing.filter((need) => tier !== undefined && isInstalledFor(tier, need)).sort();
}
