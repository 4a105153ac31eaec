/** runJobType() names the mistakes in a job type as a cluster does. */
import { expect, test } from 'vitest';
import { runJobType } from '../../../src/client/testing/index.ts';
import { Master, type TaskContext } from '../../../src/index.ts';

class Digest {
  finish(): void {}
}

class Points {
  async work(task: TaskContext): Promise<void> {
    for await (const _ of task.points()) new Digest().finish();
  }
}

test.each<[string, object, RegExp]>([
  [
    'a field collect',
    class {
      collect = (): void => {};
    },
    /has collect as a static member or a field/,
  ],
  [
    'a field collect beside a method',
    class {
      collect = (): void => {};
      onComplete(): void {}
    },
    /has collect as a static/,
  ],
  [
    'another name for collect',
    class {
      onBatch(): void {}
      finish(): void {}
    },
    /lacks collect\(\); .* onBatch\(\)/,
  ],
  [
    'a subclass of Master without its methods',
    class extends Master {
      add(): void {}
    },
    /is not taken for a Master/,
  ],
  ['an object', { collect(): void {} }, /its export Sum has collect\(\), but is an object/],
  ['a helper of the Client', Digest, /^$/],
])('the warnings for %s give the reason, if there is one', async (_name, Sum, expected) => {
  const { warnings = [] } = await runJobType({ Points, Sum }, { end: 1 });
  expect(warnings.join()).toMatch(expected);
});

test('returned rows fail the test', async () => {
  class Returning {
    async work(task: TaskContext): Promise<object> {
      for await (const _ of task.points());
      return [{ n: 1 }];
    }
  }
  await expect(runJobType(Returning, { end: 2 })).rejects.toThrow('returned rows');
});

test('code that takes no point is shown task.points()', async () => {
  await expect(
    runJobType(
      class {
        work(): void {}
      },
      { end: 1 },
    ),
  ).rejects.toThrow('task.points()');
});
