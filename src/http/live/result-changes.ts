/**
 * ResultChanges: wakes the followers of a job when its result may have grown or ended.
 */
import type { StateEvent } from '../../state/model/events.ts';
import { Wakeups } from './wakeups.ts';

/** By the id of the job. */
export class ResultChanges extends Wakeups {
  applied(event: StateEvent): void {
    switch (event.kind) {
      case 'partitions-changed':
      case 'task-progressed':
      case 'range-failed':
      case 'range-uncertain':
      case 'job-state':
      case 'job-evicted':
        this.wake(event.job);
    }
  }
}
