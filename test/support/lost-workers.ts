/**
 * Names the test that ran when a worker process of Vitest died, and how the process ended. Vitest 4 reports only that
 * one did.
 */
import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import type { Reporter, TestModule } from 'vitest/node';

export class LostWorkers implements Reporter {
  readonly #deaths: string[] = [];

  constructor() {
    subscribe('child_process', (message) => {
      const child = (message as { readonly process: ChildProcess }).process;
      // Vitest itself ends its workers with these two.
      child.once('exit', (code, signal) => {
        if (code === 0 || signal === 'SIGTERM' || (signal === 'SIGKILL' && child.killed)) return;
        this.#deaths.push(`process ${child.pid} ended with ${signal ?? `exit code ${code}`}`);
      });
    });
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const lost = modules.filter((module) => module.state() === 'pending' || module.state() === 'queued');
    if (lost.length === 0) return;
    for (const death of this.#deaths) process.stdout.write(`${death}\n`);
    for (const module of lost) {
      const open = [...module.children.allTests()].filter((one) => one.result().state === 'pending');
      process.stdout.write(`${module.relativeModuleId} has not ended. Its tests without a result:\n`);
      for (const one of open) process.stdout.write(`  ${one.fullName}\n`);
    }
  }
}
