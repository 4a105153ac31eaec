/** What Polaris and each peer offer to the rows `peers-*`, and the handling of processes that they share. */
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { transformSync } from 'esbuild';
import { orNull } from '../../../src/base/failures/or-null.ts';
import type { Job } from './programs/job.ts';

/** Timeout of every wait. It is about ten times the longest job with a kill. */
const WAIT_MS_MAX = 150_000;
const POLL_MS = 10;

export type Victim = 'worker' | 'coordinator' | 'everything';
export type Language = 'JavaScript' | 'Python';

/** Running servers and workers, with two slots in all. */
export interface Deployment {
  /** Submits the job and waits for its sum, which is 0 for effects. Returns null if the system has lost the job. */
  run(job: Job): Promise<number | null>;
  /** The victim's processes, with all their descendants. The client is never a victim. */
  pids(victim: Victim): Promise<readonly number[]>;
  /** Starts the servers and workers that have ended, and does not wait for them. */
  restart(): void;
}

export interface System {
  readonly name: string;
  readonly language: Language;
  readonly isInstalled: () => boolean;
  /** @param defer registers what ends a process. It runs after the sample, even if the start fails. */
  readonly start: (dir: string, defer: (stop: () => unknown) => void) => Promise<Deployment>;
}

/** Suspends all processes first, so that none can react to the end of another. */
export function killAll(pids: readonly number[]): void {
  for (const pid of pids) orNull(() => process.kill(pid, 'SIGSTOP'));
  for (const pid of pids) orNull(() => process.kill(pid, 'SIGKILL'));
}

export async function until(what: string, isReached: () => boolean): Promise<void> {
  const deadline = performance.now() + WAIT_MS_MAX;
  while (!isReached()) {
    if (performance.now() > deadline) throw timeoutOf(what);
    await sleep(POLL_MS);
  }
}

export function inTime<T>(what: string, promise: Promise<T>): Promise<T> {
  const timeout = sleep(WAIT_MS_MAX, null, { ref: false }).then(() => Promise.reject(timeoutOf(what)));
  return Promise.race([promise, timeout]);
}

function timeoutOf(what: string): Error {
  return new Error(`waited ${WAIT_MS_MAX / 1_000} s for ${what}`);
}

/** Installs a file of `programs/`. */
export function installProgram(file: string, folder: string, name = file.replace(/\.ts$/, '.js')): void {
  installFile(new URL(`./programs/${file}`, import.meta.url), folder, name);
}

/** Copies a file into a folder. TypeScript is compiled, so that no system pays for a loader. */
export function installFile(source: URL, folder: string, name: string): void {
  mkdirSync(folder, { recursive: true });
  if (!source.pathname.endsWith('.ts')) return copyFileSync(source, join(folder, name));
  const { code } = transformSync(readFileSync(source, 'utf8'), { loader: 'ts' });
  writeFileSync(join(folder, name), code.replaceAll(/(from "\.\/[\w-]+)\.ts"/g, '$1.js"'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
}
