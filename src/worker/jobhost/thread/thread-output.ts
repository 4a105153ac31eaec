/**
 * ThreadOutput: what job code prints in a thread, as messages to its host.
 *
 * The streams of a worker thread have a channel of their own, on which lines can arrive after the end of their task. Here they
 * are captured where they are written, so each line belongs to the task that was running, and nothing has to be waited for.
 */

import type { Writable } from 'node:stream';
import type { Mask } from '../../../base/secrets/mask.ts';
import type { JobLine } from '../protocol/host-messages.ts';
import { OutputCapture } from '../protocol/log-lines.ts';

type Line = Pick<JobLine, 'source' | 'line' | 'dropped'>;

interface Written {
  readonly chunk: string | Uint8Array;
  readonly encoding: BufferEncoding | 'buffer';
}

export class ThreadOutput {
  readonly #log: OutputCapture;
  readonly #captures: readonly OutputCapture[];

  constructor(pass: (line: Line) => void, mask: Mask) {
    const capture = (source: JobLine['source']): OutputCapture =>
      new OutputCapture((line, dropped) => pass({ source, line, ...(dropped > 0 && { dropped }) }), mask);
    const [stdout, stderr] = [capture('stdout'), capture('stderr')];
    this.#log = capture('log');
    this.#captures = [this.#log, stdout, stderr];
    redirect(process.stdout, stdout);
    redirect(process.stderr, stderr);
  }

  log(line: string): void {
    this.#log.write(`${line}\n`);
  }

  /** The task has ended: passes on what it has printed without the end of a line. */
  end(): void {
    for (const capture of this.#captures) capture.end();
  }
}

/** Writes to the stream go to the capture. Everything else about it stays as Node.js made it. */
function redirect(stream: Writable, capture: OutputCapture): void {
  const decoder = new TextDecoder();
  stream._writev = (chunks, done) => {
    for (const { chunk, encoding } of chunks as readonly Written[]) {
      capture.write(typeof chunk === 'string' ? textOf(chunk, encoding) : decoder.decode(chunk, { stream: true }));
    }
    done();
  };
}

function textOf(chunk: string, encoding: BufferEncoding | 'buffer'): string {
  const isText = encoding === 'buffer' || /^(utf-?8|utf-?16le|ucs-?2)$/i.test(encoding);
  return isText ? chunk : Buffer.from(chunk, encoding).toString();
}
