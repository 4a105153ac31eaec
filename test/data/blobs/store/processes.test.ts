// @module-tag process
/**
 * Blob stores in real processes: killed while writing, racing in a shared directory, and with bounded memory.
 */

import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { createPrng } from '../../../../src/base/prng.ts';
import { needs } from '../../../support/needs.ts';
import { testProgram } from '../../../support/test-program.ts';
import { nightly } from '../../../support/tiers.ts';
import { usageOf } from './content.ts';
import { directoryHarness } from './directory.ts';

const PROGRAM = testProgram(join(import.meta.dirname, 'worker.ts'));
/** 14 processes must start, two at a time, also on a slow machine. */
const MANY_PROCESSES_MS = 600_000;

type Line = Readonly<Record<string, number | string | boolean>>;

interface Worker {
  readonly child: ChildProcessByStdio<null, Readable, null>;
  readonly lines: AsyncIterator<string>;
}

let harness: Awaited<ReturnType<typeof directoryHarness>>;
let workers: Worker[];
beforeEach(async () => {
  harness = await directoryHarness();
  workers = [];
});
afterEach(async () => {
  for (const worker of workers) await end(worker);
  await harness.dispose();
});

function start(...args: string[]): Worker {
  const child = spawn(process.execPath, [PROGRAM, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const worker = { child, lines: createInterface({ input: child.stdout })[Symbol.asyncIterator]() };
  workers.push(worker);
  return worker;
}

/** The next line; null when the process has ended. */
async function next({ lines }: Worker): Promise<Line | null> {
  const { value, done } = await lines.next();
  return done === true ? null : (JSON.parse(value) as Line);
}

async function end({ child }: Worker): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
}

/** Pauses the process while it is writing a blob. */
async function stopInBlob({ child }: Worker, owner: string): Promise<void> {
  for (;;) {
    child.kill('SIGSTOP');
    if ((await harness.leftovers()).some((path) => path.includes(`part.${owner}.`))) return;
    child.kill('SIGCONT');
    await new Promise((resolve) => setImmediate(resolve));
  }
}

const KILLS = 14;
const KILLED = `after ${KILLS} kill -9 at random moments all acknowledged blobs are there, without partial copies or unfinished files`;
test(KILLED, { timeout: MANY_PROCESSES_MS }, async () => {
  const prng = createPrng(96);
  const acknowledged = new Set<string>();
  let unfinished = 0;
  const round = async (number: number) => {
    const owner = `n${number}`;
    const worker = start('store', harness.directory, owner);
    await next(worker);
    // Killed after a few acknowledged blobs: every second process while it writes one, the others at a random moment.
    for (let blobs = prng.integer(0, 4); blobs > 0; blobs--) acknowledged.add(String((await next(worker))?.hash));
    if (number % 2 === 0) await stopInBlob(worker, owner);
    else {
      for (let turns = prng.integer(0, 3_000); turns > 0; turns--) await new Promise((go) => setImmediate(go));
    }
    await end(worker);
    for (let line = await next(worker); line !== null; line = await next(worker)) acknowledged.add(String(line.hash));
    unfinished += (await harness.leftovers()).filter((path) => path.includes(`part.${owner}.`)).length;
    await harness.open(owner);
    expect((await harness.leftovers()).filter((path) => path.includes(`.${owner}.`))).toEqual([]);
  };
  for (let number = 0; number < KILLS; number += 2) await Promise.all([round(number), round(number + 1)]);
  // Otherwise too few processes were killed while writing.
  expect(unfinished).toBeGreaterThan(5);
  expect(await harness.leftovers()).toEqual([]);
  const store = await harness.open();
  const found = new Set<string>();
  for await (const { hash } of store.list()) {
    expect(await store.scrub(hash)).toBe(true);
    found.add(hash);
  }
  expect(found.size).toBeGreaterThan(KILLS);
  expect([...acknowledged].filter((hash) => !found.has(hash))).toEqual([]);
});

// In the gate, the conformance test deletes garbage during writes, in one process.
test('two processes keep their blobs in a directory where a third one deletes garbage', nightly(), async () => {
  const collector = start('clear', harness.directory, 'n3');
  await next(collector);
  const writers = ['n1', 'n2'].map((owner) => start('keep', harness.directory, owner, '300'));
  const tallies = await Promise.all(
    writers.map(async (writer) => {
      await next(writer);
      return next(writer);
    }),
  );
  // Otherwise the collector never won a race.
  expect((await next(collector))?.removed).toBeGreaterThanOrEqual(5);
  for (const tally of tallies) expect(tally).toMatchObject({ wrong: 0, kept: expect.any(Number) });
  expect(tallies.reduce((sum, tally) => sum + Number(tally?.kept), 0)).toBeGreaterThan(50);
  await end(collector);
  expect(await harness.leftovers()).toEqual([]);
  const store = await harness.open('n3');
  expect((await usageOf(store)).blobs).toBe(300);
});

test('storing and reading 64 MiB holds only a few pieces in memory', needs('I/O accounting'), async () => {
  const bytes = 64 * 1_024 * 1_024;
  const worker = start('large', harness.directory, String(bytes));
  const measured = await next(worker);
  process.stdout.write(`64 MiB stored and read: ${JSON.stringify(measured)}\n`);
  expect(measured?.read).toBe(bytes);
  expect(measured?.heldPieces).toBeLessThanOrEqual(2);
  expect(measured?.aheadPieces).toBeLessThanOrEqual(2);
});
