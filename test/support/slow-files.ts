/**
 * Ends a run with its slowest test files. Several files run at once, so their times add up to more than that of the
 * run.
 */
import type { Reporter, TestModule } from 'vitest/node';

const FILES_LISTED = 20;

interface Timed {
  readonly file: string;
  readonly ms: number;
}

export class SlowFiles implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const timed = modules.map((module) => {
      const { collectDuration, duration } = module.diagnostic();
      return { file: module.relativeModuleId, ms: collectDuration + duration };
    });
    process.stdout.write(slowFiles(timed));
  }
}

/** A run of a few files gets no list. */
export function slowFiles(timed: readonly Timed[]): string {
  if (timed.length <= FILES_LISTED) return '';
  const slowest = timed.toSorted((one, other) => other.ms - one.ms).slice(0, FILES_LISTED);
  const lines = slowest.map(({ file, ms }) => `${(ms / 1_000).toFixed(1).padStart(7)} s  ${file}\n`);
  return `The ${FILES_LISTED} slowest test files, with their imports:\n${lines.join('')}`;
}
