// Sum and count by the column `by`.
import { Table } from 'apache-arrow';
import { groupBy } from 'polarisd';

export class Client {
  async work(task) {
    for await (const { batch } of task.batches())
      await task.emit(new Table({ key: batch.getChild(task.metadata.by), value: batch.getChild('v1') }));
  }
}

export const Master = groupBy({
  keys: ['key'],
  aggregates: [
    { fn: 'sum', column: 'value', as: 'sum' },
    { fn: 'count', as: 'count' },
  ],
});
