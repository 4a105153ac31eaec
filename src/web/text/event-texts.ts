/**
 * Live events as sentences.
 */

import { unreachable } from '../../base/assert.ts';
import { pointsText } from '../../base/text/range-text.ts';
import type { LiveEvent } from '../../protocol/api/events.ts';
import { reasonText } from '../../state/model/reasons.ts';
import { count, percent } from './numbers.ts';

/** What happened, without the job that it is about. */
export function eventText(event: LiveEvent): string {
  switch (event.event) {
    case 'job-submitted':
      return 'was submitted';
    case 'job-state':
      return `is ${event.state}${event.reason === null ? '' : `: ${reasonText(event.reason)}`}`;
    case 'job-finished':
      // The event does not tell a dry run or an unverified job from one that has succeeded.
      return event.state === 'done' ? 'ended without failed points' : `ended: ${event.state}`;
    case 'job-set':
      return 'has other controls';
    case 'job-annotated':
      return 'has another title or other labels';
    case 'job-progress':
      return `${percent(event.progress.done + event.progress.uncertain, event.progress.total)} done`;
    case 'range-failed':
      return `failed at ${pointsText(event.range.start, event.range.end)}: ${event.error}`;
    case 'range-uncertain':
      return `${pointsText(event.range.start, event.range.end)} may not have taken effect, because ${event.worker} was lost`;
    case 'worker-joined':
      return `${event.worker} takes tasks`;
    case 'worker-ended':
      return `${event.worker} has left: ${event.reason}`;
    case 'drain-asked':
      return event.draining ? `${event.worker} gets no more tasks` : `${event.worker} gets tasks again`;
    case 'leader-changed':
      return event.leader === null ? 'There is no leader' : `${event.leader} leads`;
    case 'members-changed':
      return `The members are ${event.members.join(', ')}`;
    case 'schedule-put':
      return `The schedule ${event.key} was stored`;
    case 'schedule-dropped':
      return `The schedule ${event.key} was removed`;
    case 'dataset-put':
      return `The dataset ${event.name} was stored`;
    case 'dataset-dropped':
      return `The dataset ${event.name} was removed`;
    case 'connected':
      return `Connected to ${event.node}`;
    case 'gap':
      return `Events of ${count(event.to - event.from + 1)} log entries are missing here`;
    default:
      return unreachable(event);
  }
}
