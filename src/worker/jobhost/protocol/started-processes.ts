/**
 * Ends the processes that job code started: a signal reaches its process group, and the process table finds those that
 * left the group.
 *
 * While the tree of processes is intact, the table lists the children of each. Processes whose parent has ended belong
 * to process 1; they are found by a mark in their environment, which every process inherits. Only a process that does
 * both, clears its environment and outlives its parent, is not found.
 *
 * Invariant: a process is killed only if it has the mark of a job host, or a parent in the tree of one.
 */

import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { PIPES_CLOSE_MS } from '../../../base/limits.ts';
import type { Epoch } from '../../../base/types.ts';
import { freshTable, type ProcessTable, tableBy } from './process-table.ts';
import { hasProc, mayHaveReaped, signalGroup, signalProcess } from './processes.ts';
import { listEnvironmentsNow, listNow, sampledListing } from './ps-listing.ts';

/** Environment variable of everything that a job host starts. */
export const MARK_VARIABLE = 'POLARIS_STARTED_BY';

/**
 * How long to wait for killed processes. It is shorter than the time after which a node kills a host that does not end
 * its tasks.
 */
const ENDING_MS = 400;
/** Processes that are examined in one turn of the event loop: about a millisecond. */
const PROCESSES_PER_TURN = 16;
/** Maximum number of descendants that are killed in one pass. Any others are found later by their mark. */
const DESCENDANTS_MAX = 10_000;

/** Mark of the program that runs a task. It ends with a separator, so that no mark is the beginning of another. */
export function programMark(host: string, epoch: Epoch): string {
  return `${host}/program/${epoch}/`;
}

/** Returns the mark of one thread, or for null the common prefix of all thread marks. */
export function threadMark(host: string, thread: number | null): string {
  return thread === null ? `${host}/thread/` : `${host}/thread/${thread}/`;
}

/** Kills the group of a process and all its descendants. */
export function killTree(leader: number): void {
  const descendants = signalProcess(leader, 0) ? descendantsOf(tableBy(listNow), leader) : [];
  // Parents first, so that they do not notice the end of a child. Only this process itself ends last.
  if (leader !== process.pid) signalGroup(leader, 'SIGKILL');
  for (const pid of descendants) signalProcess(pid, 'SIGKILL');
  signalGroup(leader, 'SIGKILL');
}

/** A process that was seen earlier. It may have ended since, and its pid may have been reused. */
export interface SeenProcess {
  readonly pid: number;
  readonly startTime: string;
}

/**
 * The descendants of a process, to measure them, or to end them after it. Without `/proc`, the newest ones may be
 * missing.
 */
export function seenBelow(leader: number): readonly SeenProcess[] {
  const table = tableBy(sampledListing);
  return seenOf(table, descendantsOf(table, leader));
}

/** Sends SIGTERM once to a process, to its descendants, and to its group if it leads one. Returns the descendants. */
export function terminateTree(leader: number): readonly SeenProcess[] {
  const table = tableBy(listNow);
  const seen = seenOf(table, descendantsOf(table, leader));
  if (!signalGroup(leader, 'SIGTERM')) signalProcess(leader, 'SIGTERM');
  for (const { pid } of seen) if (table.groupOf(pid) !== leader) signalProcess(pid, 'SIGTERM');
  return seen;
}

/**
 * Resolves when these processes and the group of `leader` have ended, or when `isOver` says so. A shell dies of SIGTERM
 * at once, while its children still clean up.
 */
export async function treeEnded(leader: number, seen: readonly SeenProcess[], isOver: () => boolean): Promise<void> {
  let left = seen;
  while (!isOver() && (left.length > 0 || signalGroup(leader, 0))) {
    const table = await freshTable();
    left = runningOf(table, left);
    if (left.length === 0) {
      if (!signalGroup(leader, 0)) return;
      // A zombie that nothing reaps stays in its group. A group whose members the table does not show is taken to run.
      const members = table.pids().filter((pid) => table.groupOf(pid) === leader);
      left = seenOf(table, members);
      if (members.length > 0 && left.length === 0) return;
    }
    await sleep(table.pollMs);
  }
}

/** Resolves with `closed`. The pipes are closed by force if a process that was not found keeps them open. */
export async function drainPipes(
  pipes: readonly ({ destroy(): void } | null | undefined)[],
  closed: Promise<unknown>,
): Promise<void> {
  const timer = setTimeout(async () => {
    // Yield first, so that a thread that was busy can read what is left in the pipes.
    await nextTurn();
    for (const pipe of pipes) pipe?.destroy();
  }, PIPES_CLOSE_MS);
  await closed;
  clearTimeout(timer);
}

function seenOf(table: ProcessTable, pids: readonly number[]): readonly SeenProcess[] {
  return pids.flatMap((pid) => {
    const startTime = table.startTimeOf(pid);
    return startTime === null ? [] : [{ pid, startTime }];
  });
}

function runningOf(table: ProcessTable, seen: readonly SeenProcess[]): readonly SeenProcess[] {
  return seen.filter(({ pid, startTime }) => table.startTimeOf(pid) === startTime);
}

/**
 * Kills these processes and all whose mark begins with one of `marks`, except this process. Waits until none is left,
 * or ENDING_MS have passed.
 */
export async function endStarted(marks: readonly string[], seen: readonly SeenProcess[] = []): Promise<void> {
  for (let waitedMs = 0; waitedMs < ENDING_MS; ) {
    const table = await freshTable();
    const found = runningOf(table, seen).map(({ pid }) => pid);
    for (const [at, pid] of table.pids().entries()) {
      if (hasMark(table, pid, marks)) found.push(pid);
      if (at % PROCESSES_PER_TURN === 0) await nextTurn();
    }
    if (found.length === 0) return;
    for (const pid of found) signalProcess(pid, 'SIGKILL');
    await sleep(table.pollMs);
    waitedMs += table.pollMs;
  }
}

/** The only child that a job host starts for itself. */
export const ownChild: { pid?: number | undefined } = {};

/**
 * Like `endStarted`, for a thread of this host that has exited. The search reads a file of each process of the machine,
 * so it is skipped if the host has never had a child besides its own.
 */
export async function endStartedByThread(mark: string): Promise<void> {
  // The own child proves that the kernel lists children. They are read first, since one may be reaped meanwhile.
  const children = hasProc() ? tableBy(listNow).childrenOf(process.pid) : [];
  if (children.length !== 1 || children[0] !== ownChild.pid || mayHaveReaped(process.pid)) await endStarted([mark]);
}

/**
 * Kills all other processes whose mark begins with one of `marks`. It blocks, so it is meant for an exiting process.
 */
export function killMarked(marks: readonly string[]): void {
  const table = tableBy(listEnvironmentsNow);
  for (const pid of table.pids()) if (hasMark(table, pid, marks)) signalProcess(pid, 'SIGKILL');
}

function descendantsOf(table: ProcessTable, leader: number): readonly number[] {
  const found = [leader];
  for (let at = 0; at < found.length && found.length < DESCENDANTS_MAX; at++)
    found.push(...table.childrenOf(found[at] ?? 0));
  return found.slice(1);
}

function hasMark(table: ProcessTable, pid: number, marks: readonly string[]): boolean {
  if (pid <= 1 || pid === process.pid) return false;
  const environment = table.environmentOf(pid);
  return marks.some((mark) => environment.includes(`${MARK_VARIABLE}=${mark}`));
}
