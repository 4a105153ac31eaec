// @module-tag process
/** Nodes whose log or trace cannot be written. */
import { execFileSync } from 'node:child_process';
import { closeSync, constants, createReadStream, openSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, test } from 'vitest';
import { nightly } from '../support/tiers.ts';
import { type LogRecord, prepareCluster, startCluster, voters } from './harness.ts';

/** More than the pipe and the buffer of the node hold: 400 lines of 4 KB. A node logs 100 lines of a job per second. */
const PRINT =
  'line=$(printf "%04000d" 0); for second in 1 2 3 4; do for i in $(seq 100); do echo "$line"; done; sleep 1.1; done';

test(
  'a node whose log is not read works and answers, and counts the dropped lines once it is read again',
  nightly(),
  async () => {
    const fixture = await prepareCluster(voters(2, ['n1']));
    const { cluster } = fixture;
    const pipe = join(fixture.dir, 'log-pipe');
    execFileSync('mkfifo', [pipe]);
    const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
    cluster.start('n1', ['sh', '-c', 'exec "$@" 2> "$0"', pipe]);
    await cluster.leader();

    const metadata = { command: ['sh', '-c', PRINT] };
    const { id } = await fixture.submit({ name: 'exec', start: 0, end: 1, metadata });
    expect(await fixture.finished(id)).toMatchObject({ state: 'done', progress: { reexecuted: 0 } });

    const records: LogRecord[] = [];
    const lines = createInterface({ input: createReadStream(pipe) });
    lines.on('line', (line) => void records.push(JSON.parse(line) as LogRecord));
    closeSync(reader);
    const dropped = await cluster.until('the count of dropped lines', async () => {
      return records.find(({ msg }) => msg === 'log lines dropped') ?? null;
    });
    expect(dropped['lines']).toBeGreaterThan(0);
    await cluster.stop('SIGTERM');
    await cluster.until('the last line', async () => records.find(({ msg }) => msg === 'stopping') ?? null);
  },
);

test('a node whose trace cannot be written goes on without it', async () => {
  const fixture = await startCluster(voters(1, ['n1']), ['--trace-file', '/dev/full']);
  await fixture.logged('n1', 'the end of the trace', ({ msg }) => msg === 'trace ended');
  const { id } = await fixture.submit({ name: 'exec', start: 0, end: 1, metadata: { command: ['true'] } });
  expect(await fixture.finished(id)).toMatchObject({ state: 'done' });
});
