/**
 * Trace events for each state change of a node, for debugging and for checking recorded runs.
 *
 * Names and fields are those of etcd-io/raft's state trace, so that a trace can be validated against a specification of
 * Raft in the same way. Callers write `trace?.(…)`: without a listener, not even the arguments are computed.
 */
import type { RaftMessage, TraceDetail, TraceName } from './types.ts';

/** Records an event, or null when tracing is off. */
export type Tracer = ((name: TraceName, detail?: TraceDetail) => void) | null;

type Direction = 'Send' | 'Receive';

/** Returns the trace name of a message, or null for pre-votes and timeout-now, which are not traced. */
export function traceNameOf(direction: Direction, type: RaftMessage['type']): TraceName | null {
  switch (type) {
    case 'append':
    case 'heartbeat':
    case 'snapshot':
      return `${direction}AppendEntriesRequest`;
    case 'append-reply':
    case 'heartbeat-reply':
      return `${direction}AppendEntriesResponse`;
    case 'vote':
      return `${direction}RequestVoteRequest`;
    case 'vote-reply':
      return `${direction}RequestVoteResponse`;
    default:
      return null;
  }
}
