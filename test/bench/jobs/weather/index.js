// Minimum, maximum and sum per station, in tenths of a degree.
import { makeVector, Table } from 'apache-arrow';
import { groupBy } from 'polarisd';

export class Client {
  async work(task) {
    for await (const { batch } of task.batches()) {
      const degrees = batch.getChild('temperature').toArray();
      const tenths = makeVector(degrees.map((temperature) => Math.round(temperature * 10)));
      await task.emit(new Table({ station: batch.getChild('station'), tenths }));
    }
  }
}

export const Master = groupBy({
  keys: ['station'],
  aggregates: [
    { fn: 'min', column: 'tenths', as: 'min' },
    { fn: 'max', column: 'tenths', as: 'max' },
    { fn: 'sum', column: 'tenths', as: 'sum' },
    { fn: 'count', as: 'count' },
  ],
});
