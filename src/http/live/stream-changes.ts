/**
 * StreamChanges: wakes the readers that wait for rows of a stream, as soon as this node has applied their entry.
 */
import type { StateEvent } from '../../state/model/events.ts';
import { Wakeups } from './wakeups.ts';

/** By the name that the state knows. */
export class StreamChanges extends Wakeups {
  applied(event: StateEvent): void {
    if (event.kind !== 'rows-appended' && event.kind !== 'stream-changed' && event.kind !== 'stream-dropped') return;
    this.wake(event.stream);
  }
}
