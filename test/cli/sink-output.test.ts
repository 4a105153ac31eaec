/** What the command line shows of the sink of a job. */
import { expect, test } from 'vitest';
import { FakeClient, ID, jobOf, run } from './fake-io.ts';

const CONFIRMED_AT = '2026-01-01T11:00:00.000Z';

function clientWith(changed: number): FakeClient {
  const client = new FakeClient();
  const sink = { confirmedAt: CONFIRMED_AT, changed, lostPoints: 0 };
  const job = jobOf({ state: 'done', finishedAt: CONFIRMED_AT, sink });
  client.show = async () => job;
  client.wait = async (_id, options) => {
    await options?.onLook?.(job);
    return job;
  };
  client.verified = { ...client.verified, proof: { by: 'sink', at: CONFIRMED_AT }, sink: { ...sink, lost: [] } };
  return client;
}

async function outputOf(command: string, changed: number): Promise<string> {
  const { exit, stdout, stderr } = await run(['job', command, ID], { client: clientWith(changed) });
  expect(exit).toBe(0);
  return stdout + stderr;
}

test.each(['wait', 'show', 'verify'])(
  'job %s has the rows that were changed, and says if there are none',
  async (command) => {
    expect(await outputOf(command, 1_000_000)).toContain('1,000,000 rows changed');
    expect(await outputOf(command, 1_000_000)).not.toMatch(/no row/i);
    expect(await outputOf(command, 0)).toMatch(/no row/i);
  },
);

test('job verify says when the sink confirmed the job', async () => {
  expect(await outputOf('verify', 5)).toContain(`confirmed by the sink at ${CONFIRMED_AT}`);
});
