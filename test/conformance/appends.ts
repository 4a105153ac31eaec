/** The clients that append, and the ways in which an append ends or a client is copied. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { Exchange, Fate } from './lossy-proxy.ts';
import { PROGRAMS, PYTHON, PYTHON_ENV } from './subjects.ts';

/** A case appends these in turn, one per call. Its fault meets `second`. */
export const ROWS = ['first', 'second', 'third', 'last'] as const;

type Copy = 'none' | 'threads' | 'fork' | 'fork during an append' | 'pickle' | 'deepcopy';

export interface AppendFault {
  readonly name: string;
  /** What appends the second and the third row. */
  readonly copy: Copy;
  /** The append of the second row fails, although it is stored. */
  readonly fails?: true;
  /** The fate of an answer to the second row, which the cluster has stored. */
  readonly answer?: (turn: Turn) => Fate | Promise<Fate>;
  readonly timeoutMs?: number;
}

interface Turn {
  /** 1 for the first answer. */
  readonly count: number;
  readonly client: Appending;
  /** Resolves when the third row is stored. */
  readonly third: Promise<unknown>;
}

export interface Appending {
  /** The rows whose appends returned. */
  readonly acknowledged: Promise<readonly string[]>;
  interrupt(): void;
  /** Lets a client go on that waits to fork. */
  proceed(): void;
}

export interface Appender {
  readonly name: string;
  readonly copies: readonly Copy[];
  readonly isPython?: true;
  start(url: string, stream: string, fault: AppendFault): Appending;
}

/** So long that a slow machine fails no append. */
const TIMEOUT_MS = 120_000;

export const APPEND_FAULTS: readonly AppendFault[] = [
  { name: 'a lost answer', copy: 'none', answer: ({ count }) => (count === 1 ? 'lost' : 'passed') },
  { name: 'a timeout', copy: 'none', fails: true, answer: () => 'lost', timeoutMs: 1_000 },
  { name: 'an answer that cannot be read', copy: 'none', fails: true, answer: () => 'garbled' },
  {
    name: 'an interrupt',
    copy: 'none',
    fails: true,
    answer: ({ client, third }) => {
      client.interrupt();
      return third.then(() => 'lost');
    },
  },
  { name: 'appends at the same time', copy: 'threads' },
  { name: 'a fork', copy: 'fork' },
  {
    name: 'a fork during an append',
    copy: 'fork during an append',
    answer: ({ client, third }) => {
      client.proceed();
      return third.then(() => 'passed');
    },
  },
  { name: 'a pickled client', copy: 'pickle' },
  { name: 'a copied client', copy: 'deepcopy' },
];

/** The rule of the proxy in front of the cluster. */
export function answersOf(
  { answer }: AppendFault,
  client: () => Appending,
): (exchange: Exchange) => Fate | Promise<Fate> {
  const events = new EventTarget();
  const third = once(events, 'third');
  let count = 0;
  return ({ body }) => {
    if (body.includes('third')) events.dispatchEvent(new Event('third'));
    return answer !== undefined && body.includes('second')
      ? answer({ count: ++count, client: client(), third })
      : 'passed';
  };
}

function startPython(url: string, stream: string, { copy, timeoutMs = TIMEOUT_MS }: AppendFault): Appending {
  const env = { ...PYTHON_ENV, TIMEOUT_SECONDS: String(timeoutMs / 1_000) };
  const child = spawn(PYTHON, ['-S', join(PROGRAMS, 'appender.py'), url, stream, copy, ...ROWS], { env });
  const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
  return {
    acknowledged: ended.then(([printed, errors, [code]]) => {
      expect(code, errors).toBe(0);
      return printed.split('\n').slice(0, -1);
    }),
    interrupt: () => void child.kill('SIGINT'),
    proceed: () => void child.stdin.write('\n'),
  };
}

function startTypeScript(url: string, stream: string, { name, copy, timeoutMs = TIMEOUT_MS }: AppendFault): Appending {
  const { streams } = new PolarisClient({ urls: [url], timeoutMs });
  const control = new AbortController();
  const acknowledged: string[] = [];
  const append = (row: string): Promise<unknown> => {
    // Only the append of a file takes a signal.
    const options = { contentType: 'application/x-ndjson', signal: control.signal };
    const isAborted = name === 'an interrupt' && row === 'second';
    const sent = isAborted
      ? streams.appendFile(stream, Buffer.from(`{"text":"${row}"}\n`), options)
      : streams.append(stream, { text: [row] });
    return sent.then(
      () => acknowledged.push(row),
      (thrown: unknown) => expect(thrown).toBeInstanceOf(PolarisError),
    );
  };
  const appendAll = async (): Promise<readonly string[]> => {
    if (copy === 'threads') await Promise.all(ROWS.map(append));
    else for (const row of ROWS) await append(row);
    return acknowledged;
  };
  return {
    acknowledged: appendAll(),
    interrupt: () => control.abort(new PolarisError('TIMED_OUT')),
    proceed: () => {},
  };
}

export const APPENDERS: readonly Appender[] = [
  { name: 'TypeScript', copies: ['none', 'threads'], start: startTypeScript },
  { name: 'Python', copies: APPEND_FAULTS.map(({ copy }) => copy), isPython: true, start: startPython },
];
