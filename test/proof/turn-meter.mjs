/**
 * Loaded into a node with `--import`: prints the CPU time of each long turn of its event loop. That is the time of the
 * main thread between two timers, so other processes on the machine do not count, and garbage collection does. Needs
 * Linux.
 */
import { openSync, readSync, writeSync } from 'node:fs';

const PRINTED_MS_MIN = 10;
const times = openSync('/proc/thread-self/schedstat', 'r');
const text = Buffer.alloc(64);

function cpuMs() {
  return Number.parseInt(text.toString('latin1', 0, readSync(times, text, 0, text.length, 0)), 10) / 1e6;
}

let before = cpuMs();
let beganAt = Date.now();
setInterval(() => {
  const now = cpuMs();
  const turnMs = Math.round(now - before);
  if (turnMs >= PRINTED_MS_MIN) writeSync(2, `${JSON.stringify({ turnMs, beganAt })}\n`);
  beganAt = Date.now();
  before = now;
}, 2).unref();
