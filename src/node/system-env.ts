/**
 * Clock, timers and random numbers of the system. The simulator replaces them.
 */
import { randomBytes, randomInt } from 'node:crypto';
import type { Prng } from '../base/prng.ts';
import { uptimeMs } from '../base/uptime.ts';
import type { Clock, Timers } from '../protocol/interfaces/env.ts';

export const systemClock: Clock = { now: uptimeMs, wall: () => Date.now() };

export const systemTimers: Timers = {
  after(delayMs, run) {
    const timeout = setTimeout(run, delayMs);
    return { cancel: () => clearTimeout(timeout) };
  },
  // The check phase comes after the poll phase, in which all waiting input is read.
  soon: (run) => void setImmediate(run),
};

const RANDOM_STEPS = 2 ** 32;

/** Random numbers of the system, so that different nodes never make the same id. */
export const systemPrng: Prng = {
  next: () => randomInt(RANDOM_STEPS) / RANDOM_STEPS,
  integer: (low, high) => low + Math.floor(systemPrng.next() * (high - low)),
  chance: (p) => systemPrng.next() < p,
  bytes: (count) => randomBytes(count),
  fork: () => systemPrng,
};
