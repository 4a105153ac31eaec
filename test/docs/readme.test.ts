/**
 * The figures of the README are those of the page that measures them.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');

type Row = Readonly<Record<string, string>>;

/** The rows of all tables of a page, with their cells by column. The first column has no figures and is left out. */
function tableRows(page: string): Row[] {
  const tables = readFileSync(join(ROOT, page), 'utf8').match(/(^\|.*\n)+/gm) ?? [];
  return tables.flatMap((table) => {
    const [columns = [], , ...rows] = table
      .trimEnd()
      .split('\n')
      .map((line) => line.slice(2, -2).split(' | ').slice(1));
    return rows.map((cells) => Object.fromEntries(columns.map((column, at) => [column, cells[at] ?? ''])));
  });
}

/** The column `peer` has names and figures, as in `Dask: 4 s; a loop: 5 s`. Elsewhere, a remark follows a semicolon. */
function figuresOf({ peer = '', ...others }: Row): Row {
  return Object.fromEntries([
    ...Object.entries(others).map(([column, cell]) => [column, cell.split(';')[0]]),
    ...peer.split('; ').map((one) => one.split(': ')),
  ]);
}

test('each row of its tables has the systems and figures of a benchmark with three samples', () => {
  const benchmarks = tableRows('docs/internals/measurements.md').map(figuresOf);
  const rows = tableRows('README.md');
  expect(rows.length).toBeGreaterThan(0);
  for (const row of rows) expect(benchmarks).toContainEqual(expect.objectContaining({ ...row, samples: '3' }));
});
