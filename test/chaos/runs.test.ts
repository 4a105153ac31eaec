// @module-tag process
/**
 * Short runs with real processes, as a user starts them: code that crashes, and the faults of the mode `leader`, which
 * has those of `kill`. Counts are checked, times only printed.
 */

import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import type { ChaosReport, Row } from '../../chaos/row.ts';
import { nightly } from '../support/tiers.ts';
import { rowWith } from './rows.ts';

const SEED = 7;
const dir = mkdtempSync(join(tmpdir(), 'polaris-chaos-test-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

interface Ran {
  readonly exit: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** So long that a busy machine ends no session, which would repeat points without a strike. */
const SESSION_TTL_MS = '60000';

/** Temporary files go to the directory of the test. */
function polaris(args: readonly string[], environment: NodeJS.ProcessEnv = {}): Promise<Ran> {
  const env = { ...process.env, TMPDIR: dir, NO_COLOR: '1', POLARIS_SESSION_TTL_MS: SESSION_TTL_MS, ...environment };
  return new Promise((resolve) => {
    execFile(process.execPath, [PROGRAM, 'chaos', ...args], { env }, (error, stdout, stderr) => {
      resolve({ exit: error === null ? 0 : Number(error.code), stdout, stderr });
    });
  });
}

/** The row and stderr of a short compressed run. Every guarantee must hold, and no file may be left. */
async function run(
  name: string,
  args: readonly string[],
  environment: NodeJS.ProcessEnv = {},
): Promise<Row & { readonly stderr: string }> {
  const json = join(dir, `${name}.json`);
  const svg = join(dir, `${name}.svg`);
  const short = ['--workers', '2', '--compress', '10', '--rate', '1', '--seed', String(SEED)];
  const ran = await polaris([...short, ...args, '--json', json, '--svg', svg], environment);
  expect(ran, ran.stderr).toMatchObject({ exit: 0 });
  const report = JSON.parse(readFileSync(json, 'utf8')) as ChaosReport;
  expect(report).toEqual({ seed: SEED, compress: 10, rows: [expect.anything()], skipped: [] });
  const [row] = report.rows;
  if (row === undefined) throw new Error('there is no row');
  expect(Object.keys(row).sort()).toEqual(Object.keys(rowWith()).sort());
  expect(ran.stdout).toContain(`| ${row.length} | ${row.mode} | ${row.delivery} |`);
  expect(readFileSync(svg, 'utf8')).toContain(row.mode);
  expect(existsSync(dir) ? readdirSync(dir).filter((entry) => entry.startsWith('polaris-chaos-')) : []).toEqual([]);
  const { kills, missing, duplicates, longestGapMs, regrantMsP99, seconds } = row;
  const times = `longest gap ${longestGapMs} ms, re-grant p99 ${regrantMsP99} ms, ${seconds} s`;
  process.stdout.write(`    ${name}: ${kills} kills, ${missing} missing, ${duplicates} duplicates; ${times}\n`);
  return { ...row, stderr: ran.stderr };
}

describe('a short run', () => {
  // In the gate, the next test runs the same harness with kills.
  test('soft: code that throws loses and repeats no point', nightly(), async () => {
    // There is no redis-server in this PATH.
    const row = await run('soft', ['--mode', 'soft', '--lengths', '80'], { PATH: dir });
    expect(row.stderr).toContain('Using a file as the sink: there is no redis-server in the PATH.\n');
    expect(row.kills).toBeGreaterThan(0);
    expect(row).toMatchObject({
      sink: 'file',
      missing: 0,
      duplicates: 0,
      extraExecutions: 0,
      uncertain: 0,
      broken: [],
    });
  });

  test('leader: a killed worker or leader loses no point and repeats at most one', nightly(), async () => {
    const row = await run('leader', ['--mode', 'leader', '--lengths', '200', '--crash-every', '60..90']);
    expect(row.leaderKills).toBeGreaterThan(0);
    expect(row.leaderKills).toBeLessThan(row.kills);
    expect(row).toMatchObject({ missing: 0, uncertain: 0, broken: [] });
    expect(row.duplicates).toBeLessThanOrEqual(row.kills);
  });
});

test('a delivery that the job type does not support is an error', async () => {
  const ran = await polaris(['--workers', '1', '--sink', 'file', '--delivery', 'exactly-once', '--lengths', '10']);
  expect(ran).toMatchObject({ exit: 2, stdout: '' });
  expect(ran.stderr).toContain('polaris: BAD_OPTION: ');
});
