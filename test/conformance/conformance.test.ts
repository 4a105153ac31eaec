// @module-tag process
/**
 * The contract of all workers and clients: each of them meets each fault, with each delivery, and one judge compares
 * what its code did with what the cluster says.
 *
 * A slow machine may cost any worker its session, so the judge asks for the guarantees, and not for one course of
 * events.
 */

import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, type TestOptions, test, vi } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import { must } from '../../src/base/assert.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { FailedJson, FailuresJson, VerifyJson } from '../../src/protocol/api/jobs.ts';
import type { Delivery } from '../../src/state/model/job-types.ts';
import { SUSPECT_AFTER_SESSIONS } from '../../src/state/model/suspects.ts';
import { ClusterFixture, sessionTtl } from '../cluster/harness.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';
import { APPEND_FAULTS, APPENDERS, type Appending, answersOf, ROWS } from './appends.ts';
import { appliesTo, FAULTS, type Fault, TTL_MS } from './faults.ts';
import { lossyProxy } from './lossy-proxy.ts';
import { nodeSpec, type RunningWorker, SUBJECTS, type Subject } from './subjects.ts';

const POINTS = [0, 1, 2, 3, 4];
/** The point of the fault. It is the second of its window, so a finished point is uncommitted when it runs. */
const AT = 1;
const OPTIONS = { taskSize: POINTS.length, commitEvery: 2, maxAttempts: 2 };
/** Progress before the point starts the count of lost sessions again, and so does the one halving of its window. */
const RUNS_MAX = 2 * (SUSPECT_AFTER_SESSIONS + OPTIONS.maxAttempts);

/** With so many cases at once, more frequent polls cost as much CPU time as the workers. */
const POLL_MS = 600;

// The cases wait for sessions to end.
vi.setConfig({ maxConcurrency: 14 });

const optionsOf = ({ isPython }: { readonly isPython?: true }): TestOptions => (isPython ? needs('python3') : {});

interface Case {
  readonly id: string;
  readonly subject: Subject;
  readonly fault: Fault;
}

const CASES: readonly Case[] = FAULTS.flatMap((fault) => SUBJECTS.map((subject) => ({ subject, fault })))
  .filter(({ subject, fault }) => appliesTo(fault, subject))
  .map((one, at) => ({ ...one, id: `case-${at}` }));

let fixture: ClusterFixture;
let url: string;
let hasFailed = false;

beforeAll(async () => {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-conformance-'));
  const nodes = [
    nodeSpec('n1', 'voter'),
    ...CASES.filter(({ subject }) => subject.isNode).map(({ id }) => nodeSpec(id, 'worker')),
  ];
  fixture = new ClusterFixture(await LocalCluster.create({ dir, nodes, flags: sessionTtl(TTL_MS) }), dir);
  fixture.cluster.start('n1');
  url = fixture.cluster.url('n1');
  // A new cluster refuses streams until it has raised its protocol version.
  await fixture.cluster.until('the protocol version', async () => {
    return (await fixture.ask('POST', '/v1/streams/ready', { n: 1 })).status === 200 || null;
  });
});
afterEach(({ task }) => {
  hasFailed ||= task.result?.state === 'fail';
});
afterAll(() => fixture.dispose(hasFailed));

/** What the code has recorded. */
class Log {
  readonly path: string;

  constructor(name: string) {
    this.path = join(fixture.dir, `${name}.points`);
  }

  /** The epochs in which it began or finished a point. */
  epochs(event: 'begun' | 'finished', point: number): number[] {
    const lines = existsSync(this.path) ? readFileSync(this.path, 'utf8').split('\n') : [];
    return lines.filter((line) => line.startsWith(`${event} ${point} `)).map((line) => Number(line.split(' ')[2]));
  }
}

async function runJob({ id, subject, fault }: Case, worker: RunningWorker, delivery: Delivery): Promise<void> {
  const { cluster } = fixture;
  const log = new Log(`${id}-${delivery}`);
  const gate = `${log.path}.gate`;
  const { name, requires } = worker.job;
  const metadata = { ...fault.metadata, at: AT, log: log.path, gate };
  const submission = { id: crypto.randomUUID(), name, start: 0, end: POINTS.length, metadata };
  const job = submission.id;
  await cluster.until(`a worker to offer ${name}`, async () => {
    const { status, body } = await fixture.ask('POST', '/v1/jobs', {
      ...submission,
      options: { ...OPTIONS, delivery, requires },
    });
    if (status >= 300) expect(body).toMatchObject({ code: 'UNKNOWN_JOB_TYPE' });
    return status < 300 || null;
  });
  const runs = () => log.epochs('begun', AT);
  const isOver = async () => runs().length > RUNS_MAX || (await fixture.job(job)).finishedAt !== null;
  if (fault.strike !== undefined) {
    await cluster.until(`${id} to begin point ${AT}`, async () => runs().length > 0 || (await isOver()) || null);
    await fault.strike({ fixture, subject, worker, job, epoch: runs().at(-1) ?? 0, gate });
    writeFileSync(gate, '');
  }
  await cluster.until(`the ${delivery} job of ${id} to end`, async () => {
    await sleep(POLL_MS);
    return (await isOver()) || null;
  });
  expect(runs().length, `${delivery}: runs of point ${AT}`).toBeLessThanOrEqual(RUNS_MAX);
  const { failed } = (await fixture.ask('GET', `/v1/jobs/${job}/failures`)).body as FailuresJson;
  judge(fault, delivery, log, await fixture.verify(job), failed);
}

function judge(fault: Fault, delivery: Delivery, log: Log, verify: VerifyJson, failures: readonly FailedJson[]): void {
  const within = (ranges: VerifyJson['failed']) => (point: number) =>
    ranges.some(([start, end]) => start <= point && point < end);
  const isListed = within([...verify.failed, ...verify.uncertain]);
  const unfinished = POINTS.filter((point) => log.epochs('finished', point).length === 0 && !isListed(point));
  expect(unfinished, `${delivery}: points that count as done and were never finished`).toEqual([]);
  expect(verify.missing, delivery).toEqual([]);
  const repeated = POINTS.filter((point) => log.epochs('begun', point).length > 1);
  if (delivery === 'at-most-once') {
    expect(repeated, 'at-most-once: points that ran twice').toEqual([]);
    expect(failures, delivery).toEqual([]);
    return;
  }
  expect(verify.uncertain, delivery).toEqual([]);
  const bad = {
    start: AT,
    end: AT + 1,
    attempts: OPTIONS.maxAttempts,
    error: expect.stringMatching(fault.cause ?? ''),
  };
  expect(failures, delivery).toMatchObject(fault.cause === undefined || failures.length === 0 ? [] : [bad]);
  // Copies that share a session also share their leases.
  if (fault.isForked) return;
  const unlisted = repeated.filter((point) => !within(verify.reexecuted.map(({ start, end }) => [start, end]))(point));
  expect(unlisted, `${delivery}: points that ran again and are not listed`).toEqual([]);
  for (const point of repeated) {
    const epochs = log.epochs('begun', point);
    const ascending = [...new Set(epochs)].sort((one, other) => one - other);
    expect(epochs, `${delivery}: a sink can fence the runs of point ${point}`).toEqual(ascending);
  }
}

describe.concurrent('each point is finished or listed, and runs no more often than its delivery allows', () => {
  for (const one of CASES) {
    const { id, subject, fault } = one;
    // A runner ends with its code, so the cluster cannot tell an exit from a kill.
    const repeatsKill = subject.name === 'runner()' && fault.metadata.action === 'exit';
    test(
      `${subject.name}: ${fault.name}`,
      subject.isNightly || repeatsKill ? nightly(optionsOf(subject)) : optionsOf(subject),
      async () => {
        const proxy = fault.answers === undefined ? null : await lossyProxy(url, fault.answers());
        const worker = subject.start({ fixture, id, url: proxy?.url ?? url, copies: fault.isForked ? 2 : 1 });
        try {
          for (const delivery of subject.deliveries) await runJob(one, worker, delivery);
        } finally {
          await worker.close();
          proxy?.close();
        }
      },
    );
  }
});

describe.concurrent('each acknowledged row is stored, and no row twice', () => {
  const cases = APPENDERS.flatMap((appender) =>
    APPEND_FAULTS.filter(({ copy }) => appender.copies.includes(copy)).map(
      (fault) => [`${appender.name}: ${fault.name}`, appender, fault] as const,
    ),
  );

  for (const [title, appender, fault] of cases) {
    test(title, optionsOf(appender), async () => {
      const stream = title.toLowerCase().replace(/\W+/g, '-');
      // With a short timeout, the client may give up all appends before the first one has created the stream.
      if (fault.timeoutMs !== undefined)
        await new PolarisClient({ urls: [url] }).streams.append(stream, { text: ['earlier'] });
      let client: Appending | undefined;
      const proxy = await lossyProxy(
        url,
        answersOf(fault, () => must(client, 'it has sent a request')),
      );
      client = appender.start(proxy.url, stream, fault);
      const acknowledged = await client.acknowledged.finally(proxy.close);
      const stored: string[] = [];
      for await (const { batch } of new PolarisClient({ urls: [url] }).streams.read(stream)) {
        stored.push(...(batch.getChild('text') ?? []));
      }
      expect(stored).toEqual([...new Set(stored)]);
      expect(stored).toEqual(expect.arrayContaining([...acknowledged]));
      const expected = ROWS.filter((row) => row !== 'second' || fault.fails !== true);
      // With a short timeout, a slow machine may fail any append.
      if (fault.timeoutMs === undefined) expect(acknowledged.toSorted()).toEqual(expected.toSorted());
    });
  }
});
