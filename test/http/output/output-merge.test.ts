import { expect, test } from 'vitest';
import { OutputMerge, type OutputPart } from '../../../src/http/output/output-merge.ts';
import type { OutputSource } from '../../../src/http/output/output-sources.ts';
import type { OutputRecord } from '../../../src/worker/output/record.ts';

function recordOf(stamp: number, worker: string): OutputRecord {
  const place = { epoch: 1, attempt: 1, start: 0, end: 1, offset: 0 };
  return { kind: 'stdout', stamp, worker, ...place, text: `${worker} ${stamp}` };
}

/** As another node: an aborted request fails at once. */
function sourceOf(node: string, records: readonly OutputRecord[], isDown = () => false): OutputSource {
  return {
    node,
    read: async ({ after, waitMs }, signal) => {
      signal?.throwIfAborted();
      if (isDown()) throw new Error('connection refused');
      const found = records.filter(({ stamp }) => stamp > (after?.[0] ?? 0)).slice(0, 2);
      if (found.length === 0 && waitMs > 0) {
        await new Promise((_resolve, reject) => signal?.addEventListener('abort', () => reject(signal.reason)));
      }
      return { records: found, next: [found.at(-1)?.stamp ?? after?.[0] ?? 0, 0], isLast: found.length < 2 };
    },
  };
}

async function textsOf(parts: AsyncIterable<OutputPart>): Promise<string[]> {
  const texts: string[] = [];
  for await (const part of parts) texts.push('notice' in part ? `notice of ${part.node}` : part.text);
  return texts;
}

const request = { order: 'time', range: null, since: 0, tail: null, signal: new AbortController().signal } as const;

test('pages of several nodes are merged by time, and a node that does not answer is named once', async () => {
  const one = sourceOf(
    'n1',
    [1, 4, 5, 6, 9].map((stamp) => recordOf(stamp, 'n1')),
  );
  const two = sourceOf(
    'n2',
    [2, 3, 7, 8].map((stamp) => recordOf(stamp, 'n2')),
  );
  const merge = new OutputMerge(request, [one, two, sourceOf('n3', [], () => true)]);
  const texts = await textsOf(merge.present());
  expect(texts).toEqual(['notice of n3', 'n1 1', 'n2 2', 'n2 3', 'n1 4', 'n1 5', 'n1 6', 'n2 7', 'n2 8', 'n1 9']);
});

test('a followed output ends with the job, with all that was printed before its end', async () => {
  const records = [recordOf(1, 'n1')];
  const over = new AbortController();
  const merge = new OutputMerge(request, [sourceOf('n1', records), sourceOf('n2', [], () => true)]);
  const texts = await textsOf(merge.present());
  setTimeout(() => {
    records.push(...[2, 3, 4, 5].map((stamp) => recordOf(stamp, 'n1')));
    over.abort();
  }, 10);
  texts.push(...(await textsOf(merge.following(() => over.signal.aborted, over.signal))));
  expect(texts).toEqual(['notice of n2', 'n1 1', 'n1 2', 'n1 3', 'n1 4', 'n1 5']);
});
