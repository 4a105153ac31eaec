/**
 * Runs the test runner and the simulator as separate processes. A mutant may cause an endless loop, so each has a time
 * limit, after which its process group is killed.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { must } from '../../src/base/assert.ts';

export interface Ended {
  readonly code: number | null;
  readonly isStuck: boolean;
  /** Its last lines of output. */
  readonly tail: string;
}

export interface ProgramOptions {
  readonly tree: string;
  readonly args: readonly string[];
  readonly msMax: number;
  /** Whether Vitest builds the tree, which takes longer than most catchers. */
  readonly builds?: boolean;
  /** Receives each line of output; true ends the process. */
  readonly line?: (line: string) => boolean;
}

const TAIL_LINES = 8;
const running = new Set<ChildProcess>();

/** Runs Node with these arguments. */
export async function runNode({
  tree,
  args,
  msMax,
  builds = false,
  line = () => false,
}: ProgramOptions): Promise<Ended> {
  const child = spawn(process.execPath, args, {
    cwd: tree,
    // As the leader of a process group, so that its own workers are killed with it.
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, DIST_IS_BUILT: builds ? '0' : '1', NO_COLOR: '1', TEST_TIER: 'gate' },
  });
  running.add(child);
  let isStuck = false;
  const limit = setTimeout(() => {
    isStuck = true;
    endGroup(child);
  }, msMax);
  const tail: string[] = [];
  for (const stream of [child.stdout, child.stderr]) {
    createInterface({ input: must(stream, 'output goes to a pipe') }).on('line', (text) => {
      tail.push(text);
      if (tail.length > TAIL_LINES) tail.shift();
      if (line(text)) endGroup(child);
    });
  }
  const [code] = (await once(child, 'close')) as [number | null];
  clearTimeout(limit);
  running.delete(child);
  return { code, isStuck, tail: tail.join('\n') };
}

/** Kills all processes that are still running. */
export function endAll(): void {
  for (const child of running) endGroup(child);
}

/** Works as well if the process itself has exited and only its children remain. */
function endGroup({ pid }: ChildProcess): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // The whole group has just exited.
  }
}
