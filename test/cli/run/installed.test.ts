// @module-tag process
/** The five examples of `polaris run --help` from an installed package, and two of them under `kill -9`. */

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { Call, type Ended, lastLine, writeScript } from '../../run/calls.ts';
import { type Database, takeDatabase } from '../../support/databases.ts';
import { installPackage } from '../../support/installed-package.ts';
import { needs } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { IS_NIGHTLY, nightly, runsOfTier } from '../../support/tiers.ts';

const KILLS = runsOfTier(20);
const COUNTERS = 50_000 * KILLS;
const ODD_NAMES = [
  'a b',
  ' lead',
  'trail ',
  "it's",
  'say "hi"',
  '-n',
  '--help',
  '$(id);`id`',
  '{}',
  'a,b',
  'ü*',
  '007',
];
const CUSTOMERS =
  'id,email,name\n007,a@example.com,"Ann, ""A"" O\'Neil"\n2,b@example.com,$(Bob)\n1e3,c@example.com,-C\n';

let base = '';
let bin = '';
beforeAll(() => {
  base = mkdtempSync(join(tmpdir(), 'polaris-installed-'));
  // Packing takes longer than most of the tests, so the gate runs them with the program of the clone.
  bin = IS_NIGHTLY ? installPackage(base) : dirname(writeScript(base, 'polaris', `exec node '${PROGRAM}' "$@"`));
});
afterAll(() => rmSync(base, { recursive: true, force: true }));

async function succeed(dir: string, line: string): Promise<Ended> {
  const ended = await new Call(dir, ['sh', '-c', line], { bin }).ended;
  expect(ended.exit, ended.stderr).toBe(0);
  expect(lastLine(ended.stderr)).toMatch(/^Verified: /);
  return ended;
}

/** A folder with `in/`, and the output of `sha256sum in/*`. */
function filesToHash(plainCount: number): { readonly dir: string; readonly sums: string } {
  const dir = testDirectory();
  mkdirSync(join(dir, 'in'));
  const names = [...ODD_NAMES, ...Array.from({ length: plainCount }, (_, at) => `file-${at}`)];
  for (const name of names) writeFileSync(join(dir, 'in', name), name);
  return {
    dir,
    sums: execFileSync('sh', ['-c', 'sha256sum in/*'], {
      cwd: dir,
      env: { PATH: process.env['PATH'] },
      encoding: 'latin1',
    }),
  };
}

const SUMS_LINE = 'ls in/* | polaris run -- sha256sum {} > sums';

test('a list of files gives the output of sha256sum, and a second call has the sum of a changed file', async () => {
  const { dir, sums } = filesToHash(20);
  expect((await succeed(dir, SUMS_LINE)).stderr).toMatch(/http:\/\/127\.0\.0\.1:\d+\//);
  expect(readFileSync(join(dir, 'sums'), 'latin1')).toBe(sums);
  writeFileSync(join(dir, 'in/007'), 'changed');
  await succeed(dir, SUMS_LINE);
  execFileSync('sh', ['-c', 'sha256sum in/* | cmp - sums'], { cwd: dir, env: { PATH: process.env['PATH'] } });
});

test(`the sums are the same after ${KILLS} kills`, nightly(), async () => {
  const { dir, sums } = filesToHash(500);
  const stdin = execFileSync('sh', ['-c', 'ls in/*'], {
    cwd: dir,
    env: { PATH: process.env['PATH'] },
    encoding: 'utf8',
  });
  let longest = 0;
  for (let kills = 0; kills < KILLS; kills++) {
    // The rate is no part of the identity. It leaves work for each call.
    const words = ['polaris', 'run', '--option', 'pointsPerSecond=20', '--', 'sha256sum', '{}'];
    const call = new Call(dir, words, { bin, stdin });
    // Before the submit; then several times in a row before any progress; then with each new result.
    if (kills === 0) await call.until(() => existsSync(join(dir, '.polaris')));
    else if (kills < KILLS / 3) await call.until(() => /^(pending|running) /m.test(call.stderr));
    else await call.until(() => call.stdout.length > longest);
    const { exit, stdout } = await call.kill();
    expect([exit, stdout]).toEqual([137, sums.slice(0, stdout.length)]);
    longest = Math.max(longest, stdout.length);
  }
  const { stderr } = await succeed(dir, SUMS_LINE.replace('run', 'run --option pointsPerSecond=null'));
  expect(stderr).toMatch(/^Continuing with [1-9]\d* of 512 \w+ done: /);
  expect(readFileSync(join(dir, 'sums'), 'latin1')).toBe(sums);
});

test('a program gets the columns of each row as they were written', async () => {
  const dir = testDirectory();
  writeFileSync(join(dir, 'customers.csv'), CUSTOMERS);
  writeScript(dir, 'mail', 'printf "%s <%s> %s\\n" "$2" "$1" $#; echo "sent to $1" >&2');
  const { stdout, stderr } = await succeed(
    dir,
    'polaris run --input customers.csv -j 20 -- ./mail {row.email} {row.name}',
  );
  expect(stdout).toBe('Ann, "A" O\'Neil <a@example.com> 2\n$(Bob) <b@example.com> 2\n-C <c@example.com> 2\n');
  expect(stderr.match(/^sent to ./gm)?.sort()).toEqual(['sent to a', 'sent to b', 'sent to c']);
});

test('the parts of a range are printed in order, without a gap', async () => {
  const dir = testDirectory();
  writeScript(dir, 'reindex', 'echo $1 $2');
  const { stdout } = await succeed(dir, 'polaris run --start 0 --end 1e6 -- ./reindex {start} {end}');
  // The end of each line is the start of the next.
  expect(stdout.replace(/ (\d+)\n\1(?= )/g, '')).toBe('0 1000000\n');
});

test('the answers of an API stand beside their rows', async () => {
  const server = createServer(({ url = '' }, response) => {
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ data: { score: url.length } }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const dir = testDirectory();
  writeFileSync(join(dir, 'customers.csv'), CUSTOMERS);
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/customers/{row.id}`;
  await succeed(dir, `polaris run http --input customers.csv -j 50 url='${url}' result.score=data.score > scored.csv`);
  expect(readFileSync(join(dir, 'scored.csv'), 'utf8')).toBe(
    'id,email,name,score\n007,a@example.com,"Ann, ""A"" O\'Neil",14\n2,b@example.com,$(Bob),12\n1e3,c@example.com,-C,14\n',
  );
});

describe('a backfill', needs('postgres'), () => {
  let server: Database;
  beforeAll(async () => {
    server = await takeDatabase();
  });
  afterAll(() => server.release());
  const rowsOf = (query: string) => server.query(query);

  // In the gate, run/databases.test.ts and run/amend.test.ts find a backfill without its folder.
  test('changes every row, and does not start over in a folder that has lost its record', nightly(), async () => {
    await rowsOf(
      "CREATE TABLE users (id int PRIMARY KEY, plan text); INSERT INTO users SELECT generate_series(1, 2000), 'pro'",
    );
    const dir = testDirectory();
    const line = `polaris run sql url=${server.url} table=users statement="UPDATE users SET plan = 'free' WHERE id >= :start AND id < :end"`;
    const { stdout, stderr } = await succeed(dir, line);
    expect([stdout, lastLine(stderr)]).toEqual([
      '',
      expect.stringContaining('confirmed by the database, 2,000 rows changed'),
    ]);
    const plans = () => rowsOf('SELECT plan, count(*) FROM users GROUP BY plan');
    expect(await plans()).toEqual([{ plan: 'free', count: '2000' }]);

    rmSync(join(dir, '.polaris'), { recursive: true });
    await rowsOf("UPDATE users SET plan = 'pro'");
    expect((await new Call(dir, ['sh', '-c', line], { bin }).ended).stderr).toMatch(/has finished this work.*--again/);
    rmSync(join(dir, '.polaris'), { recursive: true });
    await rowsOf('DELETE FROM polaris_fence_key');
    const refused = await new Call(dir, ['sh', '-c', line], { bin }).ended;
    expect(refused).toMatchObject({
      exit: 1,
      stderr: expect.stringMatching(/has the progress of this backfill.*--again/),
    });
    expect(await plans()).toEqual([{ plan: 'pro', count: '2000' }]);
    await succeed(dir, `${line} --again`);
    expect(await plans()).toEqual([{ plan: 'free', count: '2000' }]);
  });

  test(
    `counts each of ${COUNTERS} rows once after ${KILLS} kills, and is named to another statement meanwhile`,
    nightly(),
    async () => {
      await rowsOf(`CREATE TABLE counters AS SELECT generate_series(1, ${COUNTERS}) AS id, 0 AS n`);
      await rowsOf('ALTER TABLE counters ADD PRIMARY KEY (id); CREATE SCHEMA own');
      const dir = testDirectory();
      const call = (step: number, ...tuning: readonly string[]): Call => {
        const statement = `statement=UPDATE counters SET n = n + ${step} WHERE id >= :start AND id < :end`;
        const fields = [`url=${server.url}`, 'table=counters', 'fenceSchema=own', statement, ...tuning];
        return new Call(dir, ['polaris', 'run', 'sql', ...fields], { bin });
      };
      // The table is created by the first task.
      const changed = () =>
        rowsOf('SELECT sum(changed) FROM own.polaris_fence_segment').then(
          ([row]) => Number(row?.['sum']),
          () => 0,
        );
      for (let kills = 0; kills < KILLS; kills++) {
        const before = await changed();
        const running = call(1, 'batchRows=2000', 'pauseSeconds=0.01', '--option', 'taskSize=50000');
        await running.until(async () => (await changed()) > before + 100 * kills);
        expect((await running.kill()).exit).toBe(137);
      }
      const other = await call(2).ended;
      expect(other).toMatchObject({
        exit: 1,
        stderr: expect.stringMatching(/unfinished backfill of counters.*n \+ 1.*--again/),
      });
      const { exit, stderr } = await call(1, 'batchRows=100000', 'pauseSeconds=0').ended;
      expect([exit, lastLine(stderr)]).toEqual([
        0,
        expect.stringContaining(`${COUNTERS.toLocaleString('en-US')} rows changed`),
      ]);
      expect(await rowsOf('SELECT n, count(*) FROM counters GROUP BY n')).toEqual([
        { n: '1', count: String(COUNTERS) },
      ]);
    },
  );
});
