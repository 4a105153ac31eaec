/**
 * The soak: three nodes work mixed jobs at a light, even rate, while two of them are killed and restarted in turn.
 *
 *   npx tsx test/proof/soak.ts [MINUTES]
 *
 * It fails if a result is wrong, if a call of the SDK throws, or if memory, descriptors or data keep growing. The first
 * node is never restarted, since a restart would hide a leak.
 */
import '../support/no-cloud.ts';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '../../src/base/errors.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { type CappedNodes, say, withCappedNodes } from './capped-nodes.ts';
import { SOAK_JOBS, SOAK_TYPES } from './soak-jobs.ts';
import { diskUse, growthIn, JUDGED_MINUTES_MIN, mib, processUse, type Samples } from './soak-use.ts';

const MINUTES = Number(process.argv[2] ?? 30);
const STEADY = 'n1';
/** A job costs some 1.5 s of CPU time, mostly to start its hosts, so all nodes together use a quarter of a core. */
const JOB_EVERY_MS = 7_000;
/** Jobs pile up while the cluster has no leader. */
const OPEN_JOBS_MAX = 12;
/** Some two minutes of jobs. */
const FINISHED_JOBS = 16;
const FAULTS = Math.max(4, Math.round(MINUTES / 1.5));
/** Longer than the TTL of a session, so that the tasks of the node move. */
const DOWN_MS = 7_000;

interface Tally {
  compared: number;
  readonly problems: string[];
}

async function work({ cluster }: CappedNodes, client: PolarisClient, endsAt: number, tally: Tally): Promise<void> {
  const folder = join(dirname(cluster.dataDir(STEADY)), 'sent');
  mkdirSync(folder);
  writeFileSync(join(folder, 'package.json'), '{"type":"module"}');
  const open = new Set<Promise<void>>();
  for (let number = 0; performance.now() < endsAt; number++) {
    const job = SOAK_JOBS[number % SOAK_JOBS.length]!;
    const running: Promise<void> = job({ client, number, folder })
      .then(
        () => void tally.compared++,
        (thrown: unknown) => {
          tally.problems.push(`${job.name} ${number}: ${errorText(thrown)}`);
          say(tally.problems.at(-1) ?? '');
        },
      )
      .finally(() => open.delete(running));
    open.add(running);
    await sleep(JOB_EVERY_MS);
    if (open.size >= OPEN_JOBS_MAX) await Promise.race(open);
  }
  await Promise.all(open);
}

/** Half of the faults hit the leader, and three quarters are kills. */
async function disturb({ cluster, start }: CappedNodes, client: PolarisClient, samples: Samples): Promise<void> {
  const begunAt = performance.now();
  for (let fault = 0; fault < FAULTS; fault++) {
    await sleep(Math.max(0, begunAt + ((fault + 0.5) / FAULTS) * MINUTES * 60_000 - performance.now()));
    const victim = fault % 2 === 0 ? 'n2' : 'n3';
    const leader = fault % 4 < 2 ? victim : STEADY;
    await cluster.until(`${leader} to lead`, async () => {
      if ((await cluster.leader()) === leader) return true;
      await client.transfer(leader);
      return sleep(1_000, null);
    });
    const signal = fault % 4 === 3 ? 'SIGTERM' : 'SIGKILL';
    const own = processUse(cluster.pid(STEADY));
    await cluster.signal(victim, signal);
    const disk = await diskUse(cluster.dataDir(victim));
    samples.push({ ...own, ...disk });
    say(
      `${signal} to ${victim} under ${leader}: ${STEADY} has ${mib(own.memoryBytes)} and ${own.descriptors} descriptors; ` +
        `${victim} has ${mib(disk.dataBytes)} of data, ${disk.logEntries} entries, and ${mib(disk.databaseBytes)} in LevelDB`,
    );
    await sleep(DOWN_MS);
    start(victim);
  }
}

async function soak(nodes: CappedNodes): Promise<number> {
  const { cluster } = nodes;
  // The nodes that fail come first, and the time limit is the default.
  const client = new PolarisClient({ urls: cluster.ids.toReversed().map((id) => cluster.url(id)) });
  await client.setLimits({ finishedJobs: FINISHED_JOBS });
  const tally: Tally = { compared: 0, problems: [] };
  const samples: Samples = [];
  await Promise.all([
    work(nodes, client, performance.now() + MINUTES * 60_000, tally),
    disturb(nodes, client, samples),
  ]);
  const isJudged = MINUTES >= JUDGED_MINUTES_MIN;
  const problems = [...tally.problems, ...growthIn(samples, isJudged)];
  if (problems.length > 0) {
    say(`FAILED: ${problems.join('; ')}`);
    return 1;
  }
  const last = samples.at(-1)!;
  say(
    `${MINUTES} minutes, ${FAULTS} kills and restarts: ${tally.compared} results were right, and no call threw. ` +
      `${isJudged ? 'Levelled off at' : 'Too short to level off, with'} ${mib(last.memoryBytes)} of memory, ` +
      `${last.descriptors} descriptors and ${mib(last.dataBytes)} of data; LevelDB has ${mib(last.databaseBytes)}.`,
  );
  return 0;
}

if (!(MINUTES >= 1)) throw new Error(`the minutes must be a number of at least 1, not "${process.argv[2]}"`);
process.exitCode = await withCappedNodes({ count: 3, slots: 2, heapMib: 256, types: SOAK_TYPES }, soak);
