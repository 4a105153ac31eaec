/** `duckdb WORKLOAD RESULT INPUT [TABLE]` runs a workload as one statement of DuckDB, with its default settings. */
import { createRequire } from 'node:module';

const [workload = '', result = '', input = '', table = ''] = process.argv.slice(2);
// This file runs as a copy, in a folder without packages.
const { DuckDBInstance }: typeof import('@duckdb/node-api') = createRequire(import.meta.url)('@duckdb/node-api');

const QUERIES: Readonly<Record<string, string>> = {
  weather: `SELECT station, min(tenths) AS min, max(tenths) AS max, sum(tenths) AS sum, count(*) AS count
    FROM (SELECT station, round(temperature * 10)::BIGINT AS tenths FROM read_csv($input)) GROUP BY station`,
  groups: 'SELECT id3 AS key, sum(v1) AS sum, count(*) AS count FROM read_csv($input) GROUP BY id3',
  join: 'SELECT id, name, country, cents FROM read_csv($input) JOIN read_csv($table) USING (customer)',
  etl: `SELECT id, customer, lower(email) AS email, strftime(day, '%Y-%m') AS month, quantity, quantity * cents AS total
    FROM read_csv($input)`,
};

const connection = await (await DuckDBInstance.create()).connect();
await connection.run(`COPY (${QUERIES[workload]}) TO '${result.replaceAll("'", "''")}'`, {
  input,
  ...(table !== '' && { table }),
});
