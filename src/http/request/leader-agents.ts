/**
 * Connections to the leader for forwarded requests.
 */
import { Agent, type AgentOptions } from 'node:http';
import { totalOf } from '../../base/collections/pool.ts';
import { CLAIMS_WAITING_MAX, EVENT_STREAMS_MAX, OUTPUT_READERS_MAX, RESULTS_RELAYED_MAX } from '../../base/limits.ts';
import { withConnectLimit } from '../../data/peer-waits.ts';

/** Connections for requests that are answered soon; further requests wait for one. */
const FORWARDS_MAX = 256;

export interface LeaderAgents {
  readonly usual: Agent;
  /** Claims and plans take long and results are long, so they have connections of their own. */
  readonly plan: Agent;
  readonly claim: Agent;
  readonly result: Agent;
  /** Connections to any node, for example to read what tasks have printed there. */
  readonly peer: Agent;
  readonly events: Agent;
}

/** @param agent creates each agent; a node with TLS passes its own function */
export function leaderAgents(agent = (options: AgentOptions): Agent => new Agent(options)): LeaderAgents {
  return {
    // A new connection per request would cost both nodes more CPU time than the request. A leader that closed an idle
    // connection just as a write is sent on it would make the outcome unknown, so it closes others first
    // (connection-limiter.ts).
    usual: agent({ keepAlive: true, maxSockets: FORWARDS_MAX, maxFreeSockets: FORWARDS_MAX }),
    // A leader without tokens looks up the account of each new connection, which takes milliseconds.
    plan: agent({ keepAlive: true, maxSockets: FORWARDS_MAX }),
    // An idle runner claims about once a second, and a claim whose connection breaks is sent again.
    claim: agent({ keepAlive: true, maxSockets: totalOf(CLAIMS_WAITING_MAX) }),
    result: agent({ keepAlive: true, maxSockets: totalOf(RESULTS_RELAYED_MAX) }),
    peer: withConnectLimit(agent({ keepAlive: false, maxSockets: totalOf(OUTPUT_READERS_MAX) })),
    events: agent({ keepAlive: false, maxSockets: totalOf(EVENT_STREAMS_MAX) }),
  };
}
