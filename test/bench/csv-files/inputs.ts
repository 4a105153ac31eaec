/** The input files of the rows `files-*`. The same shape and number of rows always give the same bytes. */
import { appendFileSync, writeFileSync } from 'node:fs';

const LINES_PER_WRITE = 10_000;
/** The constants of the MINSTD generator. Its products stay below 2^53. */
const MULTIPLIER = 48_271;
const MODULUS = 2_147_483_647;

export interface Shape {
  readonly header: string;
  /** @param below returns a random integer from 0 to `end - 1` */
  line(below: (end: number) => number, index: number, rows: number): string;
}

const padded = (value: number, digits: number): string => String(value).padStart(digits, '0');

/** The shape of the One Billion Row Challenge. */
export const TEMPERATURES: Shape = {
  header: 'station;temperature',
  line: (below) => `Station ${below(413)};${((below(1_999) - 999) / 10).toFixed(1)}`,
};

/** The shape of db-benchmark's group-by table. `id3` has nearly half as many values as the table has rows. */
export const GROUPS: Shape = {
  header: 'id1,id2,id3,id4,id5,id6,v1,v2,v3',
  line(below, _index, rows) {
    const textIds = [`id${padded(below(100), 3)}`, `id${padded(below(100), 3)}`, `id${padded(below(rows / 2), 10)}`];
    const integerIds = [below(100), below(100), below(rows / 2)];
    const values = [1 + below(5), 1 + below(15), below(1e8) / 1e6];
    return [...textIds, ...integerIds, ...values].join();
  },
};

/** The orders refer to half as many customers as there are orders. */
export const ORDERS: Shape = {
  header: 'id,customer,email,day,quantity,cents',
  line(below, index, rows) {
    const customer = below(rows / 2);
    const email = `User${below(rows)}@Example.com`;
    const day = `2024-${padded(1 + below(12), 2)}-${padded(1 + below(28), 2)}`;
    return [index, customer, email, day, 1 + below(9), below(100_000)].join();
  },
};

export const CUSTOMERS: Shape = {
  header: 'customer,name,country',
  line: (below, index) => `${index},Customer ${index},C${below(50)}`,
};

export function writeInput(path: string, shape: Shape, rows: number): void {
  let state = 1;
  const below = (end: number): number => {
    state = (state * MULTIPLIER) % MODULUS;
    return Math.floor((state / MODULUS) * end);
  };
  writeFileSync(path, `${shape.header}\n`);
  for (let start = 0; start < rows; start += LINES_PER_WRITE) {
    const length = Math.min(LINES_PER_WRITE, rows - start);
    const lines = Array.from({ length }, (_, at) => shape.line(below, start + at, rows));
    appendFileSync(path, `${lines.join('\n')}\n`);
  }
}
