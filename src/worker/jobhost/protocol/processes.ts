/**
 * What the system knows of a process, and signals to process groups.
 *
 * A pid is reused after its process has ended, so a process is identified by pid and start time. Without `/proc`,
 * memory and CPU time come from the last sample of `ps`, which may be some seconds old.
 */

import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { orNull } from '../../../base/failures/or-null.ts';
import { MIB } from '../../../base/units.ts';
import { sampledListing } from './ps-listing.ts';

/** Page size of Linux with the default configuration; with 64 KiB pages the memory limit is less strict. */
const PAGE_BYTES = 4_096;
/** Field 22 of /proc/PID/stat, counted after the name in parentheses, which is field 2. */
const START_TIME_FIELD = 22 - 3;
const STATE_FIELD = 0;
const GROUP_FIELD = 5 - 3;
const SESSION_FIELD = 6 - 3;
/** Fields 14 and 15, for user and system time. */
const CPU_TIME_FIELDS = [14 - 3, 15 - 3] as const;
/** Fields 10 and 11 count the page faults of the process, and of the children that it has reaped. */
const FAULTS_FIELD = 10 - 3;
const REAPED_FAULTS_FIELD = 11 - 3;
/** Clock ticks of /proc have 10 ms on all platforms that Node.js supports. */
const MS_PER_TICK = 10;
/** Column of /proc/PID/statm. */
const RESIDENT_COLUMN = 1;

let hasShownOthers = false;

/**
 * Whether `/proc` shows other processes. It is missing on macOS, and a sandbox may hide them or mount the `/proc` of
 * another PID namespace.
 */
export function hasProc(): boolean {
  hasShownOthers ||=
    orNull(() => readlinkSync('/proc/self')) === String(process.pid) && pidsInProc().some((pid) => pid !== process.pid);
  return hasShownOthers;
}

export function pidsInProc(): readonly number[] {
  return (orNull(() => readdirSync('/proc')) ?? []).map(Number).filter(Number.isInteger);
}

/**
 * Start time of the process in clock ticks since boot; null when it has ended, even if it is still a zombie, and
 * without `/proc`.
 */
export function startTimeOf(pid: number): string | null {
  const fields = statOf(pid);
  if (fields[STATE_FIELD] === 'Z' || fields[STATE_FIELD] === 'X') return null;
  return fields[START_TIME_FIELD] ?? null;
}

/** Returns null when the process has ended. */
export function groupOf(pid: number): number | null {
  const group = statOf(pid)[GROUP_FIELD];
  return group === undefined ? null : Number(group);
}

/** Whether the process with this pid and start time is the leader of a session. */
export function leadsSession(pid: number, startTime: string): boolean {
  const fields = statOf(pid);
  return fields[START_TIME_FIELD] === startTime && fields[SESSION_FIELD] === String(pid);
}

/** Whether the main thread of the process runs, or waits only for a core or for the disk. */
export function isRunnable(pid: number): boolean {
  const state = hasProc() ? statOf(pid)[STATE_FIELD] : sampledListing().get(pid)?.state;
  // macOS has U where Linux has D.
  return state === 'R' || state === 'D' || state === 'U';
}

/** CPU time that the process has used, in steps of 10 ms; 0 when it cannot be read. */
export function cpuMsOf(pid: number): number {
  if (!hasProc()) return sampledListing().get(pid)?.cpuMs ?? 0;
  const fields = statOf(pid);
  return CPU_TIME_FIELDS.reduce((sum, field) => sum + Number(fields[field] ?? 0) * MS_PER_TICK, 0);
}

/** Returns true unless the kernel shows that the process has never reaped a child. Every child causes page faults. */
export function mayHaveReaped(pid: number): boolean {
  const fields = statOf(pid);
  // A sandbox that does not count faults reports none for the process itself either.
  return !(Number(fields[FAULTS_FIELD]) > 0 && fields[REAPED_FAULTS_FIELD] === '0');
}

/** Returns an empty string if the file cannot be read, as when the process has ended. */
export function readProc(pid: number, file: string): string {
  return orNull(() => readFileSync(`/proc/${pid}/${file}`, 'utf8')) ?? '';
}

/** The fields after the name, which may contain blanks; none when the process has ended. */
function statOf(pid: number): readonly string[] {
  const stat = readProc(pid, 'stat');
  return stat === '' ? [] : stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/** Returns null when the size cannot be read. */
export function residentMb(pid: number): number | null {
  if (!hasProc()) return sampledListing().get(pid)?.residentMb ?? null;
  const pages = Number(readProc(pid, 'statm').split(' ')[RESIDENT_COLUMN]);
  return Number.isFinite(pages) ? (pages * PAGE_BYTES) / MIB : null;
}

/**
 * Returns the proportional set size, which divides each page among the processes that share it. The kernel visits all
 * pages to compute it, which takes about 10 ms per GB.
 */
export function proportionalMb(pid: number): number | null {
  const [, kilobytes] = /^Pss: +(\d+)/m.exec(readProc(pid, 'smaps_rollup')) ?? [];
  return kilobytes === undefined ? residentMb(pid) : Number(kilobytes) / 1024;
}

/** False when the process has ended, or belongs to another user. */
export function signalProcess(pid: number, signal: NodeJS.Signals | 0): boolean {
  return orNull(() => process.kill(pid, signal)) !== null;
}

/** Signals all processes of a group. False when none is left. */
export function signalGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  return signalProcess(-group, signal);
}
