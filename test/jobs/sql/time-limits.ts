/** Keeps the time limits of the job type from deciding a test that is not about them. */
import { afterEach, beforeEach } from 'vitest';
import { TRIAL } from '../../../jobs/sql/preflight/trial.ts';

/** With the default of 50 ms, the speed of the machine sets the size of batches, and a stall cancels a statement. */
export const UNTIMED_BATCHES = { batchSeconds: 15 } as const;

const REAL_TRIAL = { ...TRIAL };

/**
 * Lets the trials of the preflight outlast a stall, in each test of the file. A cancelled trial changes the verdict.
 */
export function extendTrials(): void {
  beforeEach(() => limitTrials(60_000));
  afterEach(() => limitTrials());
}

/** Sets the statement timeout of trials, by default to the real one. */
export function limitTrials(statementMs = REAL_TRIAL.statementMs): void {
  Object.assign(TRIAL, { statementMs });
}
