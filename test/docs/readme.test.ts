/**
 * The figures of the README are those of the page that measures them.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');

/** The cells of each line of each table. */
function tableRows(page: string): string[][] {
  const lines = readFileSync(join(ROOT, page), 'utf8').split('\n');
  return lines
    .filter((line) => line.startsWith('|'))
    .map((line) =>
      line
        .slice(1, -1)
        .split('|')
        .map((cell) => cell.trim()),
    );
}

test('each row of its table has the systems and figures of a benchmark with three samples', () => {
  const benchmarks = tableRows('docs/internals/measurements.md');
  const [[, ...systems] = [], , ...rows] = tableRows('README.md');
  expect(benchmarks[0]?.slice(1, systems.length + 1)).toEqual(systems);
  // The counts of a kill follow a semicolon, and the number of samples follows the systems.
  const measured = benchmarks.map((cells) => cells.slice(1, systems.length + 2).map((cell) => cell.split(';')[0]));
  // A benchmark beside one peer has the figure of one node, and then the peer's with its name.
  const besideOne = benchmarks.map(([, own, peer = '', samples]) => {
    const [name, figure] = peer.split(';')[0]!.split(': ');
    return [own, ...systems.slice(1).map((system) => (system === name ? figure : '–')), samples];
  });
  expect(rows.length).toBeGreaterThan(0);
  for (const [, ...figures] of rows) expect([...measured, ...besideOne]).toContainEqual([...figures, '3']);
});
