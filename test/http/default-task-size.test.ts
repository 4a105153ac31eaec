/** Tasks of the job type `http` end where its chunks do, so that their keys are the same after a restart. */
import { expect, onTestFinished, test } from 'vitest';
import { FakeNode, ID_1, serverOf } from './fake-node.ts';

test.each([
  [{ chunk: 50 }, {}, 50],
  [{ chunk: 30, concurrency: 4 }, {}, 90],
  [{ chunk: 30, concurrency: 4 }, { commitEvery: 1_000 }, 120],
  [{ chunk: 500 }, {}, 500],
  [{ chunk: 50 }, { taskSize: 200 }, 200],
  [{ chunk: 1 }, {}, null],
  [{ concurrency: 4 }, {}, null],
])(
  '%j with the options %j has the taskSize %s, also when it is submitted again',
  async (metadata, options, taskSize) => {
    const node = new FakeNode();
    node.types = [{ ...node.types[0]!, name: 'http', isBundled: true, metadataSchema: null }];
    const app = serverOf(node);
    onTestFinished(() => app.close());
    const payload = { id: ID_1, name: 'http', start: 0, end: 1_000, metadata, options };
    for (const status of [201, 200]) {
      const answer = await app.inject({ method: 'POST', url: '/v1/jobs', payload });
      expect([answer.statusCode, answer.json().options?.taskSize]).toEqual([status, taskSize]);
    }
  },
);
