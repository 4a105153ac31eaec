import { expect, test } from 'vitest';
import { BUCKET_BURST_MS } from '../../../src/base/limits.ts';
import { createPrng } from '../../../src/base/prng.ts';
import { BUCKET_CHUNK_MS, JobRateLimiter } from '../../../src/leader/dispatch/job-rate-limiter.ts';

const RATE = 1_000;
const CHUNK = (RATE * BUCKET_CHUNK_MS) / 1_000;
const BURST = (RATE * BUCKET_BURST_MS) / 1_000;
const MUCH = 1e9;

test('a new bucket is empty, and allows points when the first chunk has accumulated', () => {
  const bucket = new JobRateLimiter(RATE, 0);
  expect(bucket.offer(MUCH, 0)).toBe(0);
  expect(bucket.readyAt(MUCH, false, 0)).toBe(BUCKET_CHUNK_MS);
  expect(bucket.offer(MUCH, BUCKET_CHUNK_MS - 1)).toBe(0);
  expect(bucket.offer(MUCH, BUCKET_CHUNK_MS)).toBe(CHUNK);
});

test('a job that wants less than a chunk waits only for that', () => {
  const bucket = new JobRateLimiter(RATE, 0);
  expect(bucket.readyAt(3, false, 0)).toBe(3);
  expect(bucket.offer(3, 3)).toBe(3);
});

test('after an idle time at most one burst is allowed at once', () => {
  const bucket = new JobRateLimiter(RATE, 0);
  expect(bucket.offer(MUCH, 3_600_000)).toBe(BURST);
});

test('with less than one point per second, points are allowed one by one', () => {
  const bucket = new JobRateLimiter(0.5, 0);
  expect(bucket.offer(MUCH, 1_999)).toBe(0);
  expect(bucket.offer(MUCH, 2_000)).toBe(1);
  bucket.take(1, 2_000);
  expect(bucket.readyAt(MUCH, false, 2_000)).toBe(4_000);
});

test('a range above the capacity is allowed when the bucket is full, and must be compensated before anything else', () => {
  const bucket = new JobRateLimiter(RATE, 0);
  expect(bucket.readyAt(10 * BURST, true, 0)).toBe(BUCKET_BURST_MS);
  expect(bucket.offersWhole(10 * BURST, BUCKET_BURST_MS - 1)).toBe(false);
  expect(bucket.offersWhole(10 * BURST, BUCKET_BURST_MS)).toBe(true);
  bucket.take(10 * BURST, BUCKET_BURST_MS);
  // The level is nine bursts below zero, and one chunk is needed.
  expect(bucket.readyAt(MUCH, false, BUCKET_BURST_MS)).toBe(10 * BUCKET_BURST_MS + BUCKET_CHUNK_MS);
  expect(bucket.offer(MUCH, 10 * BUCKET_BURST_MS)).toBe(0);
});

test('a refund does not exceed the capacity', () => {
  const bucket = new JobRateLimiter(RATE, 0);
  bucket.take(bucket.offer(MUCH, 1_000), 1_000);
  bucket.refund(CHUNK, 1_000);
  expect(bucket.offer(MUCH, 1_000)).toBe(CHUNK);
  bucket.refund(MUCH, 1_000);
  expect(bucket.offer(MUCH, 1_000)).toBe(BURST);
});

test('points that are granted and not begun take the place of new ones', () => {
  const bucket = new JobRateLimiter(RATE, 0);
  bucket.take(bucket.offer(MUCH, 1_000), 1_000);
  bucket.setAhead(BURST, 1_000);
  // A stuck service: however long it takes, no more is saved up.
  expect(bucket.offer(MUCH, 60_000)).toBe(0);
  expect(bucket.readyAt(MUCH, false, 60_000)).toBe(Number.POSITIVE_INFINITY);
  expect(bucket.offer(1, 60_000)).toBe(1);
  bucket.setAhead(BURST - CHUNK, 60_000);
  expect(bucket.offer(MUCH, 60_000)).toBe(0);
  expect(bucket.readyAt(MUCH, false, 60_000)).toBe(60_000 + BUCKET_CHUNK_MS - 1);
  expect(bucket.offer(MUCH, 120_000)).toBe(CHUNK);
});

test('a new rate applies from the moment of its change', () => {
  const bucket = new JobRateLimiter(RATE, 0);
  bucket.setRate(10, 500);
  // Half a burst had accumulated; the smaller bucket contains one second of the lower rate.
  expect(bucket.offer(MUCH, 500)).toBe(10);
  bucket.take(10, 500);
  bucket.setRate(100, 600);
  expect(bucket.offer(1, 600)).toBe(1);
  expect(bucket.offer(2, 600)).toBe(0);
  expect(bucket.readyAt(2, false, 600)).toBeCloseTo(610);
});

test('without time nothing accumulates', () => {
  const bucket = new JobRateLimiter(RATE, 1_000);
  bucket.take(bucket.offer(MUCH, 2_000), 2_000);
  expect(bucket.offer(MUCH, 1_500)).toBe(0);
  expect(bucket.offer(MUCH, 2_000)).toBe(0);
});

test('the allowed points never exceed the rate multiplied by the time', () => {
  const prng = createPrng(7);
  for (const rate of [0.3, 1, 7, 99.5, 12_345]) {
    const bucket = new JobRateLimiter(rate, 0);
    let given = 0;
    for (let now = 0; now < 100_000; now += prng.integer(1, 400)) {
      const offered = bucket.offer(prng.integer(1, 10_000), now);
      bucket.take(offered, now);
      given += offered;
      expect(given).toBeLessThanOrEqual((rate * now) / 1_000 + 1e-3);
    }
    // The lower bound is approximate: a bucket for one point loses what accumulates while it is full.
    expect(given).toBeGreaterThan(0.75 * rate * 100);
  }
});
