/**
 * Finds and ends the processes that job code started, also those that left its process group with `setsid`.
 *
 * While the tree of processes is intact, the kernel lists the children of each. Processes whose parent has ended belong to
 * process 1; they are found by a mark in their environment, which every process inherits. Only a process that does both,
 * clears its environment and outlives its parent, is not found.
 *
 * Invariant: a process is killed only if it has the mark of a job host, or a parent in the tree of one.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { orNull } from '../../../base/or-null.ts';
import type { Epoch } from '../../../base/types.ts';
import { groupOf, signalGroup, startTimeOf } from './processes.ts';

/** Environment variable of everything that a job host starts. */
export const MARK_VARIABLE = 'POLARIS_STARTED_BY';

/** Time for killed processes to end. Below the time after which a node kills a host that does not end its tasks. */
const ENDING_MS = 400;
const POLL_MS = 10;
/** Processes that are examined in one turn of the event loop: about a millisecond. */
const PROCESSES_PER_TURN = 16;
/** Descendants that are killed at once. A program that starts more of them is found again by its mark. */
const DESCENDANTS_MAX = 10_000;

/** Mark of the program that runs a task. It ends with a separator, so that no mark is the beginning of another. */
export function programMark(host: string, epoch: Epoch): string {
  return `${host}/program/${epoch}/`;
}

/** Mark of one thread, or what the marks of all threads begin with. */
export function threadMark(host: string, thread: number | null): string {
  return thread === null ? `${host}/thread/` : `${host}/thread/${thread}/`;
}

/** Kills the group of a process and all its descendants. */
export function killTree(leader: number): void {
  const descendants = descendantsOf(leader);
  // Parents first, so that they do not notice the end of a child. Only this process itself ends last.
  if (leader !== process.pid) signalGroup(leader, 'SIGKILL');
  for (const pid of descendants) kill(pid);
  signalGroup(leader, 'SIGKILL');
}

/** A process that may have ended, and its pid may belong to another one. */
export interface SeenProcess {
  readonly pid: number;
  readonly startTime: string;
}

/** The descendants of a process, to end them after it: by then they have no parent that leads to them. */
export function seenBelow(leader: number): readonly SeenProcess[] {
  return seenOf(descendantsOf(leader));
}

/** Sends SIGTERM once to a process, to its descendants, and to its group if it leads one. Returns the descendants. */
export function terminateTree(leader: number): readonly SeenProcess[] {
  const seen = seenBelow(leader);
  if (!signalGroup(leader, 'SIGTERM')) kill(leader, 'SIGTERM');
  for (const { pid } of seen) if (groupOf(pid) !== leader) kill(pid, 'SIGTERM');
  return seen;
}

/**
 * Resolves when these processes and the group of `leader` have ended, or when `isOver` says so. A shell dies of SIGTERM at once,
 * while its children still clean up.
 */
export async function treeEnded(leader: number, seen: readonly SeenProcess[], isOver: () => boolean): Promise<void> {
  let left = seen;
  while (!isOver()) {
    left = left.filter(isRunning);
    // A zombie that nothing reaps stays in its group, so the signal alone does not tell.
    if (left.length === 0 && signalGroup(leader, 0))
      left = seenOf(processes().filter((pid) => groupOf(pid) === leader));
    if (left.length === 0) return;
    await sleep(POLL_MS);
  }
}

function seenOf(pids: readonly number[]): readonly SeenProcess[] {
  return pids.flatMap((pid) => {
    const startTime = startTimeOf(pid);
    return startTime === null ? [] : [{ pid, startTime }];
  });
}

function isRunning({ pid, startTime }: SeenProcess): boolean {
  return startTimeOf(pid) === startTime;
}

/**
 * Kills these processes and all whose mark begins with one of `marks`, but for this process. Waits until none is left, or
 * ENDING_MS have passed.
 */
export async function endStarted(marks: readonly string[], seen: readonly SeenProcess[] = []): Promise<void> {
  for (let waitedMs = 0; waitedMs < ENDING_MS; waitedMs += POLL_MS) {
    const found = seen.filter(isRunning).map(({ pid }) => pid);
    for (const [at, pid] of processes().entries()) {
      if (hasMark(pid, marks)) found.push(pid);
      if (at % PROCESSES_PER_TURN === 0) await nextTurn();
    }
    if (found.length === 0) return;
    for (const pid of found) kill(pid);
    await sleep(POLL_MS);
  }
}

/** Kills all processes whose mark begins with one of these, but for this process. For a process that is about to end. */
export function killMarked(marks: readonly string[]): void {
  for (const pid of processes()) if (hasMark(pid, marks)) kill(pid);
}

function descendantsOf(leader: number): readonly number[] {
  const found = [leader];
  for (let at = 0; at < found.length && found.length < DESCENDANTS_MAX; at++) found.push(...childrenOf(found[at] ?? 0));
  return found.slice(1);
}

/** The kernel lists children by the thread that started them. */
function childrenOf(pid: number): readonly number[] {
  const threads = list(`/proc/${pid}/task`);
  const texts = threads.map((thread) => read(`/proc/${pid}/task/${thread}/children`).toString());
  return texts.flatMap((text) => text.split(' ').filter((each) => each !== '')).map(Number);
}

function processes(): readonly number[] {
  return list('/proc')
    .map(Number)
    .filter((pid) => Number.isInteger(pid) && pid > 1 && pid !== process.pid);
}

function hasMark(pid: number, marks: readonly string[]): boolean {
  const environment = read(`/proc/${pid}/environ`);
  return marks.some((mark) => environment.includes(`${MARK_VARIABLE}=${mark}`));
}

function kill(pid: number, signal: NodeJS.Signals = 'SIGKILL'): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has ended, or belongs to another user.
  }
}

function list(directory: string): readonly string[] {
  return orNull(() => readdirSync(directory)) ?? [];
}

/** Returns no bytes when the process has ended, or belongs to another user. */
function read(path: string): Buffer {
  return orNull(() => readFileSync(path)) ?? Buffer.alloc(0);
}
