/**
 * Do as many runners as a namespace may have keep their sessions, and what does that cost the leader? In the simulator, whose
 * nodes take no time to compute.
 *
 *   tsx test/proof/many-runners.ts [RUNNERS]
 */
import { RUNNERS_MAX } from '../../src/leader/runner-gateway.ts';
import { type Load, runFleet } from '../sim/fleet.ts';

const SEED = 1;
/** 6 s of work, longer than the TTL of a session. */
const POINTS_PER_RUNNER = 12;

const whole = (value: number): string => Math.round(value).toLocaleString('en-US');
const loadText = ({ requests, messages, entries }: Load): string =>
  `${whole(requests)} requests, ${whole(messages)} messages to voters and ${whole(entries)} log entries`;

const runners = Number(process.argv[2] ?? RUNNERS_MAX);
const { idle, busy, slowdown, endedSessions } = runFleet(SEED, runners, POINTS_PER_RUNNER);
process.stdout.write(
  `${whole(runners)} runners, ${whole(endedSessions)} sessions lost, ${slowdown.toFixed(2)} times the best time. ` +
    `Per second, the leader has ${loadText(busy)}; while they are idle, ${loadText(idle)}\n`,
);
process.exitCode = endedSessions === 0 ? 0 : 1;
