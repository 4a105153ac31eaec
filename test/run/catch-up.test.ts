/** The rounds of `--catch-up`, with jobs that always leave a row behind. */
import { expect, test } from 'vitest';
import { hostOf } from '../../src/cli/run/cli-host.ts';
import type { CliIo } from '../../src/cli/terminal/io.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { catchUp } from '../../src/run/backfill/catch-up.ts';
import type { Backend } from '../../src/run/model/backend.ts';
import type { Work } from '../../src/run/model/work.ts';

const REQUEST = { name: 'sql', metadata: { url: 'postgres://db/shop', table: 't', statement: 'DELETE FROM t' } };
const JOB = {
  metadata: { planned: { key: [], rows: { edge: '' } } },
  progress: { total: 1 },
  sink: { details: { beyond: { rows: 1 } } },
};

async function rounds(first: object, changes: object[] = []) {
  const works: Work[] = [];
  const lines: string[] = [];
  const io = { stderr: { write: (line: string) => lines.push(line) } } as object as CliIo;
  const hasCaughtUp = await catchUp(hostOf(io), { scope: null } as Backend, first as Work, async (work) => {
    works.push(work);
    const job = { ...JOB, ...changes.shift(), id: work.request.id ?? 'first' } as object as JobJson;
    return { job, isStored: false };
  });
  return { hasCaughtUp, works, lines };
}

test('a command gives up after ten jobs, of which only the first starts anew', async () => {
  const { hasCaughtUp, works, lines } = await rounds({ request: REQUEST, isAgain: true });
  expect([
    hasCaughtUp,
    new Set(works.map(({ key }) => key)).size,
    works.filter(({ isAgain }) => isAgain).length,
  ]).toEqual([false, 10, 1]);
  expect(lines).toEqual([expect.stringMatching(/^Incomplete: .*without --again goes on/)]);
});

test.each([
  [{ sink: { details: { beyond: { rows: 1 }, gained: 2 } } }, false, [/^Incomplete: .*at least 2 may lack the change/]],
  [{}, true, []],
])('only counted rows between the keys of an earlier round fail the command (%j)', async (first, expected, texts) => {
  const { hasCaughtUp, lines } = await rounds({ request: REQUEST }, [
    first,
    { sink: { details: { beyond: { rows: 0 } } } },
  ]);
  expect([hasCaughtUp, lines]).toEqual([expected, texts.map((text) => expect.stringMatching(text))]);
});

test.each([{ name: 'http' }, { start: 0, end: 9 }, { options: { delivery: 'at-least-once' } }])(
  'a request with %j is refused',
  (change) => expect(rounds({ request: { ...REQUEST, ...change } })).rejects.toThrow('--catch-up needs'),
);
