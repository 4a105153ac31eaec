// The first order of each address, sorted by price.
import { groupBy } from 'polarisd';

export class Client {
  async work(task) {
    for await (const { batch } of task.batches()) await task.emit(batch);
  }
}

export class Master extends groupBy({
  keys: ['email'],
  aggregates: [
    { fn: 'first', column: 'id', as: 'id' },
    { fn: 'first', column: 'cents', as: 'cents' },
  ],
}) {
  async finish() {
    return (await super.finish()).sort((a, b) => a.cents - b.cents || a.id - b.id);
  }
}
