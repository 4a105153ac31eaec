/**
 * Everything that ends a command from outside, for a command that has work to put down first.
 */
import { fstatSync } from 'node:fs';
import type { StopCause } from '../../run/model/backend.ts';
import { nodeStop } from '../../worker/jobhost/protocol/node-stop.ts';

export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
const STDERR = 2;
/** Slurm sends its SIGTERM twice, some milliseconds apart. */
const SAME_SIGTERM_MS = 1_000;
const SIGNAL_NUMBERS = { SIGHUP: 1, SIGINT: 2, SIGPIPE: 13, SIGTERM: 15 } as const;

/** The reason of an aborted signal. */
export class Stopped extends Error {
  readonly by: StopCause;

  constructor(by: StopCause) {
    super(`stopped by ${by}`);
    this.by = by;
  }
}

/** As shells report a signal. */
export function exitAfter(cause: StopCause): number {
  return 128 + SIGNAL_NUMBERS[cause];
}

/** Aborts at the first signal, and exits at a second SIGINT or SIGTERM. Returns the function that restores the defaults. */
export function abortOnSignals(controller: AbortController, beforeExit?: () => void): () => void {
  // Now, since a terminal that has hung up is none any more.
  const ignoresHangUp = isDetached();
  let terminatedAt = Number.NEGATIVE_INFINITY;
  const handle = (signal: StopCause): void => {
    if (signal === 'SIGHUP' && ignoresHangUp) return;
    if (signal === 'SIGTERM' && performance.now() - terminatedAt < SAME_SIGTERM_MS) return;
    if (signal === 'SIGTERM') {
      terminatedAt = performance.now();
      nodeStop.advance('terminated');
    }
    if (!controller.signal.aborted) process.once('exit', (code) => dieBy(signal, code));
    // A hang-up comes twice, from the kernel and from the shell.
    if (controller.signal.aborted && signal !== 'SIGHUP') {
      beforeExit?.();
      process.exit(exitAfter(signal));
    }
    controller.abort(new Stopped(signal));
  };
  return onSignals(STOP_SIGNALS, handle);
}

/** Returns the function that removes the handler. */
export function onSignals<Signal extends NodeJS.Signals>(
  signals: readonly Signal[],
  handle: (signal: Signal) => void,
): () => void {
  for (const signal of signals) process.on(signal, handle);
  return () => {
    for (const signal of signals) process.off(signal, handle);
  };
}

/** A shell ends its loop or script only if the command has died by the signal. It reports the same exit code. */
function dieBy(signal: StopCause, code: number): void {
  if (code !== exitAfter(signal)) return;
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
}

/** Node.js undoes the effect of `nohup` at its start. What remains of it is that stderr goes to a file. */
function isDetached(): boolean {
  const stat = fstatSync(STDERR);
  return !process.getBuiltinModule('node:tty').isatty(STDERR) && !stat.isFIFO() && !stat.isSocket();
}

export function causeOf({ reason }: AbortSignal): StopCause {
  return reason instanceof Stopped ? reason.by : 'SIGINT';
}
