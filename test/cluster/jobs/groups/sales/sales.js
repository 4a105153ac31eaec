/** The sales of the job type, and how it groups them. */
export const REGIONS = ['north', 'süd', null, 'north', 'east'];

export const SPEC = {
  keys: ['region', 'product'],
  aggregates: [
    { fn: 'count', as: 'sales' },
    { fn: 'sum', column: 'price', as: 'turnover' },
    { fn: 'first', column: 'point', as: 'first' },
    { fn: 'last', column: 'point', as: 'last' },
  ],
};

export function saleOf(point) {
  return { point, shop: point % REGIONS.length, product: (point * point) % 1_009, price: point / 10 };
}
