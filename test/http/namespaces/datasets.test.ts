/** Datasets and queries in namespaces, over HTTP through any node. */
import { type Table, tableFromArrays } from 'apache-arrow';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import { PolarisClient } from '../../../src/client/polaris-client.ts';
import { QueryCluster } from '../query/cluster.ts';

let cluster: QueryCluster;
beforeEach(async () => {
  cluster = await QueryCluster.open(2);
});
afterEach(() => cluster.close());

/** Through the last node, which does not lead. */
const clientOf = (namespace?: string) => new PolarisClient({ urls: cluster.urls.slice(-1), namespace });
const rowsOf = (table: Table): unknown[] => table.toArray().map((row: { toJSON(): unknown }) => row.toJSON());
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => null,
    (thrown: unknown) => (thrown instanceof PolarisError ? thrown.code : thrown),
  );

test('the same name is another dataset in each namespace', async () => {
  const [plain, teamA, teamB, all] = [clientOf(), clientOf('team-a'), clientOf('team-b'), clientOf('*')];
  await plain.store(tableFromArrays({ id: Int32Array.of(1) }), { name: 'words' });
  const { name } = await teamA.store(tableFromArrays({ id: Int32Array.of(2) }), { name: 'words' });
  expect(name).toBe('words');
  expect(rowsOf(await plain.load('words'))).toEqual([{ id: 1 }]);
  expect(rowsOf(await teamA.load('words'))).toEqual([{ id: 2 }]);
  expect(await codeOf(teamB.load('words'))).toBe('NOT_FOUND');
  const names = async (client: PolarisClient) => (await client.datasets.list()).map((one) => one.name);
  expect(await names(teamA)).toEqual(['words']);
  expect(await names(teamB)).toEqual([]);
  expect(await names(all)).toEqual(['team-a/words', 'words']);
  await plain.datasets.drop('words');
  expect(await names(all)).toEqual(['team-a/words']);
});

test('a query reads the datasets of its namespace only', { tags: 'process' }, async () => {
  const teamA = clientOf('team-a');
  await teamA.store(tableFromArrays({ id: Int32Array.of(1, 2, 3) }), { name: 'words' });
  const sql = 'SELECT count(*) AS n FROM words';
  expect(rowsOf(await teamA.query(sql))).toHaveLength(1);
  const other = clientOf('team-b').query(sql);
  // Not even as a similar name.
  await expect(other).rejects.toThrow(/there is no dataset "words"$/);
  await expect(clientOf().query('SELECT * FROM "team-a/words"')).rejects.toThrow(PolarisError);
});
