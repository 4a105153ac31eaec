/** Job options for tests whose tasks must go on without answers from the leader. */
import { COMMIT_INTERVAL_MS_DEFAULT } from '../../src/state/model/options.ts';

/**
 * An interval above the default turns the moving window off, so a task may begin `commitEvery` points without an
 * answer.
 */
export const FIXED_WINDOW = { commitIntervalMs: COMMIT_INTERVAL_MS_DEFAULT + 1 };
