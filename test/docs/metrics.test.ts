/**
 * docs/reference/cluster.md has each metric in its table, and no other.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { NodeMetrics } from '../../src/http/metrics/node-metrics.ts';

const PAGE = readFileSync(resolve(import.meta.dirname ?? '.', '../../docs/reference/cluster.md'), 'utf8');

test('every metric, and no other', async () => {
  const status = { id: null, leader: null, term: 0, commitIndex: 0, appliedIndex: 0, protocol: null };
  const text = await new NodeMetrics().text({
    status: { ...status, members: [], workers: [] },
    api: { isHeld: () => false, leads: () => false, limitUse: () => null, pace: () => null, time: () => 0 },
    table: null,
    cache: { hits: 0, misses: 0, evictions: 0, pieces: 0, bytes: 0 },
  });
  const rows =
    PAGE.match(/^\|.*/gm)
      ?.join('')
      .match(/(?<=`)polaris_\w+/g) ?? [];
  expect(rows.toSorted()).toEqual((text.match(/(?<=^# HELP )polaris_\w+/gm) ?? []).toSorted());
});
