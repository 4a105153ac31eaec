/** Which finished jobs a cluster keeps: the default and its upgrade, jobs that can be retried, and a low disk. */
import { describe, expect, test } from 'vitest';
import { LOW_DISK_JOBS } from '../../src/base/limits.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { encodeCommand } from '../../src/state/commands/table.ts';
import { spareJobs } from '../../src/state/registries/spare-jobs.ts';
import { jobId, Pen } from './fixtures.ts';

class Cluster extends Pen {
  #jobs = 0;

  constructor(finishedJobs: number | null = null, protocol = PROTOCOL) {
    super();
    this.checkEvery = 5_000;
    this.apply({ kind: 'set-protocol', protocol });
    if (finishedJobs !== null) this.apply({ kind: 'set-limits', changes: { finishedJobs } });
    this.join();
  }

  done(count: number, metadata = '{}'): string[] {
    return Array.from({ length: count }, () => {
      const id = jobId(++this.#jobs);
      this.at++;
      this.submit({ id, end: 0, metadata });
      return id;
    });
  }

  failed(metadata = '{}'): string {
    const id = jobId(++this.#jobs);
    this.at++;
    this.submit({ id, end: 1, metadata, options: { maxAttempts: 1 } });
    this.fail(this.grant(1, { job: id }), 0, 1);
    return id;
  }

  uncertain(): string {
    const id = jobId(++this.#jobs);
    this.submit({ id, end: 1, options: { delivery: 'at-most-once' } });
    this.progress(this.grant(1, { job: id }), 0, 1);
    this.expire();
    this.join();
    return id;
  }

  get kept(): string[] {
    return Array.from(this.table.jobs(), ({ spec }) => spec.id);
  }
}

describe('the limit', () => {
  test('is 20,000 by default', () => {
    const cluster = new Cluster();
    const failed = cluster.failed();
    const done = cluster.done(20_100);
    expect(cluster.kept).toEqual([failed, ...done.slice(101)]);
  });

  test.each([
    [null, 1_000, 20_000],
    [500, 500, 500],
    [10_000, 10_000, 10_000],
  ])('that is set to %s is %i in version 13, and %i after the upgrade', (set, before, after) => {
    const cluster = new Cluster(set, 13);
    const copy = cluster.restored();
    for (const table of [cluster.table, copy]) {
      expect(table.limits.finishedJobs).toBe(before);
      table.apply(table.appliedIndex + 1, encodeCommand({ kind: 'set-protocol', protocol: PROTOCOL }));
      expect(table.limits.finishedJobs).toBe(after);
    }
  });

  test('stays at the former default if that is set after the upgrade', () => {
    expect(new Cluster(1_000).restored().limits.finishedJobs).toBe(1_000);
  });

  test('cannot exceed 10,000 while a voter of version 13 may have to read it', () => {
    const setting = (finishedJobs: number, version: number) => () =>
      encodeCommand({ kind: 'set-limits', at: 1, changes: { finishedJobs } }, version);
    expect(setting(10_001, 13)).toThrow('NOT_UNDERSTOOD');
    expect(setting(10_000, 13)).not.toThrow();
    expect(setting(10_001, 14)).not.toThrow();
  });
});

describe('a job that can be retried', () => {
  test.each(['failed', 'uncertain'] as const)('outlasts newer done ones if it has %s points', (kind) => {
    const cluster = new Cluster(4);
    const id = cluster[kind]();
    expect(cluster.job(id).finishedAt).not.toBeNull();
    const done = cluster.done(10);
    expect(cluster.kept).toEqual([id, ...done.slice(-3)]);
  });

  test('is evicted in its turn until all voters know the rule', () => {
    const cluster = new Cluster(4, 13);
    cluster.failed();
    const done = cluster.done(4);
    expect(cluster.kept).toEqual(done);
  });

  test('is evicted if newer ones take half of the limit, on all replicas', () => {
    const cluster = new Cluster(4);
    const failed = [cluster.failed(), cluster.failed(), cluster.failed()];
    const copy = cluster.restored();
    const apply = cluster.applyBytes.bind(cluster);
    cluster.applyBytes = (payload) => {
      copy.apply(copy.appliedIndex + 1, payload);
      return apply(payload);
    };
    const done = cluster.done(10);
    expect(cluster.kept).toEqual([...failed.slice(1), ...done.slice(-2)]);
    expect(copy.snapshot()).toEqual(cluster.table.snapshot());
  });

  test('is evicted in its turn once its retry has succeeded', () => {
    const cluster = new Cluster(4);
    const id = cluster.failed();
    cluster.done(10);
    cluster.apply({ kind: 'retry-job', id, range: null, uncertain: false });
    cluster.complete(cluster.grant(1, { job: id }));
    const done = cluster.done(4);
    expect(cluster.kept).toEqual(done);
  });

  test('does not displace new results when the metadata of such jobs fills its limit', () => {
    const cluster = new Cluster();
    const metadata = JSON.stringify({ text: 'm'.repeat(60_000) });
    for (let count = 0; count < 570; count++) cluster.failed(metadata);
    const done = cluster.done(20, metadata);
    expect(cluster.kept.length).toBeLessThan(570);
    expect(cluster.kept.slice(-20)).toEqual(done);
  });
});

describe('a low disk', () => {
  test('evicts the jobs beyond the newest 1,000, except for 500 that can be retried', () => {
    const cluster = new Cluster();
    const failed = Array.from({ length: 502 }, () => cluster.failed());
    const done = cluster.done(LOW_DISK_JOBS + 3);
    cluster.submit({ id: jobId(9_000) });
    expect(spareJobs(cluster.table)).toEqual([...done.slice(0, 3), ...failed.slice(0, 2)]);
  });

  test('evicts nothing until all voters know the rule', () => {
    const cluster = new Cluster(5_000, 13);
    cluster.done(LOW_DISK_JOBS + 3);
    expect(spareJobs(cluster.table)).toEqual([]);
  });
});
