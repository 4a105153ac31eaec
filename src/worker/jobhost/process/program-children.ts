/**
 * The processes that remain in the group of a program that has succeeded. They are killed with it, which must not cut
 * off their work. An idle helper may never end, so it is not awaited.
 *
 * A process works if it has a regular file open for writing, or if the group has written, started or ended a process
 * within IDLE_MS. Without `/proc` that cannot be seen, and every process counts as working.
 */
import { constants, readdirSync, statSync } from 'node:fs';
import { orNull } from '../../../base/failures/or-null.ts';
import { groupOf, hasProc, isRunnable, pidsInProc, readProc, signalGroup, startTimeOf } from '../protocol/processes.ts';

/** A loop that pauses for a second between its writes still counts as working. */
const IDLE_MS = 1_500;
/** Longest wait for working processes. A server that writes a log would otherwise hold its row forever. */
export const CHILDREN_WAIT_MS_MAX = 10_000;
/** Polls begin at 1 ms, since most helpers end with their program. Each one scans `/proc`. */
const POLL_MS_MAX = 100;

/**
 * Waits until the group has ended or is idle.
 *
 * @param pause waits, and resolves with false if the program is stopped meanwhile
 * @returns false if its processes still work after CHILDREN_WAIT_MS_MAX
 */
export async function childrenFinished(group: number, pause: (ms: number) => Promise<boolean>): Promise<boolean> {
  const begunAt = performance.now();
  let workedAt = begunAt;
  let before = '';
  for (let pollMs = 1; signalGroup(group, 0); pollMs = Math.min(2 * pollMs, POLL_MS_MAX)) {
    const members = hasProc() ? pidsInProc().filter((pid) => groupOf(pid) === group) : [];
    const running = members.filter((pid) => startTimeOf(pid) !== null);
    const trace = members.map((pid) => `${pid} ${/^wchar: \d+/m.exec(readProc(pid, 'io'))}`).join();
    // A zombie that nothing reaps stays in its group. A second scan finds a child that it forked during the first.
    if (members.length > 0 && running.length === 0 && trace === before) return true;
    const now = performance.now();
    if (members.length === 0 || trace !== before || running.some((pid) => isRunnable(pid) || writesFile(pid)))
      workedAt = now;
    before = trace;
    if (now - workedAt >= IDLE_MS) return true;
    if (workedAt - begunAt >= CHILDREN_WAIT_MS_MAX) return false;
    if (!(await pause(pollMs))) return true;
  }
  return true;
}

function writesFile(pid: number): boolean {
  return (orNull(() => readdirSync(`/proc/${pid}/fd`)) ?? []).some((descriptor) => {
    const [, flags = '0'] = /^flags:\s*(\d+)/m.exec(readProc(pid, `fdinfo/${descriptor}`)) ?? [];
    const isWritable = (Number.parseInt(flags, 8) & (constants.O_WRONLY | constants.O_RDWR)) !== 0;
    return isWritable && orNull(() => statSync(`/proc/${pid}/fd/${descriptor}`))?.isFile() === true;
  });
}
