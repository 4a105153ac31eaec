/** The requests with which `polaris run` looks at its job. */
import { expect, test, vi } from 'vitest';
import type { CliInvocation } from '../../../src/cli/run/cli-host.ts';
import { followJob } from '../../../src/cli/run/follow-job.ts';
import type { RunScreen } from '../../../src/cli/run/run-screen.ts';
import type { WaitOptions } from '../../../src/client/polaris-client.ts';
import type { JobJson } from '../../../src/protocol/api/jobs.ts';

test('one wait serves the progress and the result, and needs no pause after a result that has ended during a look', async () => {
  const job = { id: 'job', name: 'count', input: null, metadata: {}, finishedAt: 'now' } as unknown as JobJson;
  const turns = async () => {
    for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate);
  };
  let resultEnded = () => {};
  const ended = new Promise<void>((resolve) => {
    resultEnded = resolve;
  });
  let isLookDue = false;
  const wait = vi.fn(async (_id: string, { changed }: WaitOptions) => {
    await ended.then(turns);
    await Promise.race([changed?.(60_000).then(() => (isLookDue = true)), turns()]);
    return job;
  });
  async function* follow() {
    yield* [];
    resultEnded();
    return { complete: true, state: 'done' };
  }
  const call = {
    io: { stdout: { write: () => {} }, stderr: {} },
    engine: { client: { show: async () => job, wait, results: { follow } } },
    signal: new AbortController().signal,
  } as unknown as CliInvocation;
  const followed = await followJob(call, job.id, {} as RunScreen, { result: {}, timeoutMs: null });
  expect([followed, wait.mock.calls.length, isLookDue]).toEqual([{ job, isWritten: true }, 1, true]);
});
