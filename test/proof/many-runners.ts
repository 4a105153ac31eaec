/**
 * Do as many workers as a cluster may have work a billion points while the leader and 1 % of them are killed each
 * minute? In the simulator, which charges the voters CPU time. A fleet of 100 workers is the measure of their traffic.
 *
 *   node --max-old-space-size=8000 --import tsx test/proof/many-runners.ts [RUNNERS [NODES [POINT_MS]]]
 *
 * It takes about an hour.
 */
import { WORKERS_MAX } from '../../src/base/limits.ts';
import { RUNNERS_TOTAL_MAX } from '../../src/leader/runner-gateway.ts';
import { type LargeFleetResult, runLargeFleet } from '../sim/large-fleet.ts';

const SEED = 1;
const POINTS_PER_WORKER = 100_000;
const SMALL_FLEET = 100;
/** Two minutes show the traffic of the small fleet. */
const SMALL_FLEET_POINTS = 1_300_000;
const USEFUL_SHARE_MIN = 0.95;

const [runnerCount = RUNNERS_TOTAL_MAX, nodeCount = WORKERS_MAX - RUNNERS_TOTAL_MAX, pointMs = 10] = process.argv
  .slice(2)
  .map(Number);
const workerCount = runnerCount + nodeCount;
const whole = (value: number): string => Math.round(value).toLocaleString('en-US');
const print = (line: string): void => void process.stderr.write(`${line}\n`);
const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;

function run(workers: number, points: number, small?: LargeFleetResult): LargeFleetResult {
  const nodes = Math.round((workers * nodeCount) / workerCount);
  const fleet = { seed: SEED, runnerCount: workers - nodes, nodeCount: nodes, points, pointMs };
  const result = runLargeFleet({ ...fleet, ...(small && { print }) });
  const compared = small === undefined ? '' : ` (${small.traffic.toFixed(2)} with ${SMALL_FLEET} workers)`;
  process.stdout.write(
    `${whole(workers)} workers, ${whole(points)} points in ${whole(result.seconds)} s: 0 missing, ` +
      `${whole(result.repeatedPoints)} repeated, ${result.killedWorkers} workers killed, ${result.lostSessions} other sessions lost, ` +
      `${percent(result.usefulShare)} useful work until the last grant and ${percent(result.overallShare)} until the end, ` +
      `${result.traffic.toFixed(2)} messages per worker and second${compared}\n`,
  );
  return result;
}

const small = run(SMALL_FLEET, SMALL_FLEET_POINTS);
const large = run(workerCount, workerCount * POINTS_PER_WORKER, small);
const holds = large.lostSessions === 0 && large.usefulShare >= USEFUL_SHARE_MIN && large.traffic <= small.traffic;
process.exitCode = holds ? 0 : 1;
