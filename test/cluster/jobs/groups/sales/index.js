/** Groups generated sales by the region of their shop, which a lookup finds. */
import { groupBy } from 'polarisd';
import { REGIONS, SPEC, saleOf } from './sales.js';

export class Sales {
  async work(task) {
    const shops = await task.lookup('shops', 'shop');
    for await (const point of task.points()) {
      const sale = saleOf(point);
      await task.emit({ ...sale, region: shops.get(sale.shop).region });
    }
  }
}

export class Totals extends groupBy(SPEC) {
  broadcastTables() {
    return { shops: REGIONS.map((region, shop) => ({ shop, region })) };
  }
}
