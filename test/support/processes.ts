/**
 * What tests know of processes that are not their children. Signal 0 says whether one exists, and `/proc` or `ps` only
 * add its state. So a process that cannot be seen is never taken for dead. This file shares no code with the product,
 * whose kills it checks.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { orNull } from '../../src/base/failures/or-null.ts';

/** Only a parent is notified of what a process does, so tests poll. */
const POLL_MS = 5;

export function procShowsOthers(): boolean {
  return orNull(() => readlinkSync('/proc/self')) === String(process.pid) && existsSync(`/proc/${process.ppid}/stat`);
}

export function canSeeOthers(): boolean {
  return stateOf(process.ppid) !== '';
}

/** A zombie exists too. */
export function exists(pid: number): boolean {
  if (!(pid > 0)) throw new Error(`${pid} is not a pid`);
  try {
    return process.kill(pid, 0);
  } catch (thrown) {
    return (thrown as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

/** A zombie does not run: a container may have no process that collects it. */
export function isRunning(pid: number): boolean {
  return exists(pid) && !['Z', 'X'].includes(stateOf(pid)) && exists(pid);
}

export async function processEnd(pid: number): Promise<void> {
  while (isRunning(pid)) await sleep(POLL_MS);
}

/** Resolves when the process has started that program. The test needs the 'process list'. */
export async function processStart(parent: number, program: string): Promise<void> {
  while (!programsOf(parent).includes(program)) await sleep(POLL_MS);
}

/** Resolves when the process is stopped. The test needs the 'process list'. */
export async function processStop(pid: number): Promise<void> {
  while (stateOf(pid) !== 'T') await sleep(POLL_MS);
}

/** The names of the children of a process. */
function programsOf(parent: number): readonly string[] {
  if (!procShowsOthers()) {
    const rows = ps('-A', '-o', 'ppid=', '-o', 'comm=').map((row) => row.split(/\s+/));
    return rows.filter(([pid]) => Number(pid) === parent).map(([, program = '']) => basename(program));
  }
  const threads = `/proc/${parent}/task`;
  const children = readdirSync(threads).flatMap((thread) => read(`${threads}/${thread}/children`).match(/\d+/g) ?? []);
  return children.map((pid) => read(`/proc/${pid}/comm`).trim());
}

/** Returns one letter, or none if the process cannot be seen. */
function stateOf(pid: number): string {
  if (!procShowsOthers()) return ps('-o', 'state=', '-p', String(pid))[0]?.[0] ?? '';
  const stat = read(`/proc/${pid}/stat`);
  return stat[stat.lastIndexOf(')') + 2] ?? '';
}

function ps(...args: readonly string[]): readonly string[] {
  return spawnSync('ps', args, { encoding: 'utf8' }).stdout?.match(/\S.*/g) ?? [];
}

function read(path: string): string {
  return orNull(() => readFileSync(path, 'utf8')) ?? '';
}
