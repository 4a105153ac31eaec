/** The log of a process whose stderr is not read: with a pipe that the test fills, and with real ones. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { LOG_KEPT_BYTES_MAX, LogOutput } from '../../../src/base/logging/log-output.ts';

/** A pipe with room for some bytes. */
class Pipe {
  room = 0;
  #bytes = Buffer.alloc(0);
  readonly retries: (() => void)[] = [];
  readonly turns: (() => void)[] = [];
  writes = 0;
  readonly output = new LogOutput({
    write: (bytes) => {
      if (this.room === 0) throw new Error('EAGAIN');
      this.writes += 1;
      const part = bytes.subarray(0, this.room);
      this.room -= part.length;
      this.#bytes = Buffer.concat([this.#bytes, part]);
      return part.length;
    },
    soon: (write) => void this.turns.push(write),
    retry: (again) => void this.retries.push(again),
    dropped: (lines) => this.output.write(`dropped ${lines}\n`),
  });

  get text(): string {
    return this.#bytes.toString();
  }

  endTurn(): void {
    this.turns.shift()?.();
  }

  /** Reads some bytes, after which the next retry is due. */
  read(bytes: number): void {
    this.room = bytes;
    this.retries.shift()?.();
  }
}

describe('lines', () => {
  test('of one turn are written together while the pipe is read', () => {
    const pipe = new Pipe();
    pipe.room = 100;
    for (const line of ['one\n', 'two\n']) pipe.output.write(line);
    expect(pipe.text).toBe('');
    pipe.endTurn();
    expect(pipe.text).toBe('one\ntwo\n');
    expect([pipe.writes, pipe.turns, pipe.retries]).toEqual([1, [], []]);
  });

  test('are written at once when there are many', () => {
    const pipe = new Pipe();
    pipe.room = Number.POSITIVE_INFINITY;
    const line = `${'x'.repeat(1_023)}\n`;
    for (let at = 0; at < 100; at++) pipe.output.write(line);
    expect(pipe.text.length).toBe(64 * line.length);
  });

  test('are kept while it is full, and written in order, however little is read at a time', () => {
    const pipe = new Pipe();
    for (const line of ['one\n', 'two\n', 'é\n']) pipe.output.write(line);
    pipe.endTurn();
    expect(pipe.retries).toHaveLength(1);
    while (pipe.retries.length > 0) pipe.read(3);
    expect(pipe.text).toBe('one\ntwo\né\n');
    expect(pipe.output.flush()).toBe(true);
  });

  test('that do not fit are dropped, the oldest first, and counted once the pipe is read again', () => {
    const pipe = new Pipe();
    const line = `${'x'.repeat(LOG_KEPT_BYTES_MAX / 4 - 1)}\n`;
    pipe.room = 3;
    for (let at = 0; at < 10; at++) pipe.output.write(line);
    pipe.output.write('last\n');
    pipe.read(Number.POSITIVE_INFINITY);
    // The first line was written in part, so it is completed.
    expect(pipe.text.length).toBeLessThanOrEqual(LOG_KEPT_BYTES_MAX + 3 + 'dropped 6\n'.length);
    expect(pipe.text.split('\n').map((each) => each.length || each)).toEqual([
      ...new Array(3).fill(line.length - 1),
      'last'.length,
      'dropped N'.length,
      '',
    ]);
    expect(pipe.text).toMatch(/last\ndropped 7\n$/);
  });
});

/**
 * Logs more than a socket takes, after another process that shared its stderr has exited: Node.js then makes it
 * blocking again, as that process had found it.
 */
const LOGS_A_LOT = `
  import { spawn } from 'node:child_process';
  import { once } from 'node:events';
  import { openStderr } from ${JSON.stringify(fileURLToPath(new URL('../../../src/base/logging/log-output.ts', import.meta.url)))};
  const script = 'process.stderr; process.stdin.resume(); process.stdout.write("ready")';
  const other = spawn(process.execPath, ['--eval', script], { stdio: ['pipe', 'pipe', 'inherit'] });
  await once(other.stdout, 'data');
  const output = openStderr(() => {});
  other.stdin.end();
  await once(other, 'exit');
  for (let line = 0; line < 2000; line++) output.write('x'.repeat(1000) + '\\n');
  process.stdout.write('still runs');
`;

test('a process whose stderr is a socket that is not read goes on, also if other processes share it', {
  tags: 'process',
}, async () => {
  const args = ['--import', 'tsx', '--input-type=module', '--eval', LOGS_A_LOT];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  const exited = once(child, 'exit');
  expect(await text(child.stdout)).toBe('still runs');
  expect(await exited).toEqual([0, null]);
});
