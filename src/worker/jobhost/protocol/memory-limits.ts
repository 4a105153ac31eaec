/**
 * The memory limits of job code, which the node and the job host both enforce.
 *
 * The option `memoryMb` limits the heap of each thread. Buffers and typed arrays lie outside of the heaps, so the
 * process has a limit of its own.
 */
import { totalmem } from 'node:os';
import { THREAD_HEAP_MB } from '../../../base/limits.ts';
import { MIB } from '../../../base/units.ts';

/** The default limit of a job host is never lower, however small the machine is. */
export const HOST_MEMORY_MB = 1_024;
/** Memory for Node.js itself and for the Buffers of tasks. */
export const HOST_BASE_MB = 256;
/** Memory for the Buffers of a Master: the largest saved state and the largest row, of 256 MiB each. */
export const MASTER_BUFFERS_MB = 512;
/** Memory allowance per thread. A thread with a database driver and its connection takes about 22 MiB. */
export const THREAD_RESIDENT_MB = 64;
/** Heap for the keys of one job on one worker, unless the job sets `memoryMb`. */
export const PARTITION_HEAP_MB = 2_048;
/** The share of the memory that one job may count on. The node needs the rest, or the kernel would kill it too. */
const USABLE_SHARE = 3 / 4;

/** What is known of a job host's memory when it starts. */
export interface HostMemory {
  /** The heap of each thread; null for the default. */
  readonly memoryMb: number | null;
  /** A heap flag in NODE_OPTIONS may raise the default, which is THREAD_HEAP_MB. */
  readonly defaultHeapMb?: number;
  readonly slots: number;
  /** The result of `usableMb` on this machine. */
  readonly usableMb: number;
}

/** The most that a job host has run so far. Threads outlive their work, so these values never fall. */
export interface HostPeak {
  /** Concurrent tasks. */
  readonly tasks: number;
  /** The size of a job's broadcast tables. */
  readonly tableBytes: number;
  readonly hasMaster: boolean;
}

/**
 * Returns the limit for the resident memory of a job host: a full heap for each slot and for the Master. The machine
 * caps only the default. Each task may also hold the broadcast tables, and as much garbage from reading them.
 */
export function hostLimitMb({ memoryMb, defaultHeapMb, slots, usableMb }: HostMemory, peak: HostPeak): number {
  const heapMb = memoryMb ?? defaultHeapMb ?? THREAD_HEAP_MB;
  const wantedMb = HOST_BASE_MB + slots * heapMb + (peak.hasMaster ? heapMb + MASTER_BUFFERS_MB : 0);
  const limitMb = memoryMb === null ? Math.max(HOST_MEMORY_MB, Math.min(wantedMb, usableMb)) : wantedMb;
  return Math.max(limitMb, peak.tasks * THREAD_RESIDENT_MB) + peak.tasks * Math.round((2 * peak.tableBytes) / MIB);
}

/**
 * Returns the machine's total memory, which no process can exceed. It stands for "no limit", since V8 needs a number as
 * its heap limit.
 */
export function machineMb(): number {
  return Math.ceil(totalmem() / MIB);
}

/** Returns the memory that one job may count on, in this container or else on this machine. */
export function usableMb(): number {
  // Without a container's limit, Node.js returns 0, undefined or 2^64, depending on its version.
  const containerBytes = process.constrainedMemory() || Number.POSITIVE_INFINITY;
  return Math.floor((USABLE_SHARE * Math.min(totalmem(), containerBytes)) / MIB);
}
