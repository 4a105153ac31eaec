// Word count.
import { groupBy } from 'polarisd';

export class Client {
  async work(task) {
    for await (const { row } of task.rows()) await task.emit(row.line.split(' ').map((word) => ({ word })));
  }
}

export const Master = groupBy({ keys: ['word'], aggregates: [{ fn: 'count', as: 'count' }] });
