/**
 * Messages between a delivery check and the thread of one attempt.
 */

import type { FoundCheckpoint } from '../../jobtype/checkpoint-plan.ts';
import type { WorkOrder } from '../../worker/jobhost/thread/running-task.ts';
import type { Position } from './continuation.ts';
import type { Step } from './stepped-task.ts';
import type { TestedSecrets } from './tested-secrets.ts';

/** The last checkpoint of a pipeline, which the next attempt continues from. */
export interface StoredCheckpoint extends FoundCheckpoint {
  /** An Arrow stream; null without rows. */
  readonly rows: Uint8Array | null;
}

export interface AttemptOrder {
  /** Absolute path of the module. */
  readonly module: string;
  readonly order: WorkOrder;
  /** An Arrow stream; null without input. */
  readonly input: Uint8Array | null;
  readonly checkpoint: StoredCheckpoint | null;
  readonly secrets: TestedSecrets;
  /** Index of the step at which the thread waits to be terminated; null: it runs to the end. */
  readonly stopAt: number | null;
}

export type AttemptReport = { readonly checkpoint: StoredCheckpoint | null } & (
  | { readonly kind: 'reached'; readonly step: Step; readonly position: Position }
  | {
      readonly kind: 'ended';
      readonly ending: 'complete' | 'release' | 'fail';
      readonly error: string;
      /** Number of steps of the attempt. */
      readonly steps: number;
      /** Points below are acknowledged. */
      readonly cursor: number;
    }
);
