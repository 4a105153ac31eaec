/**
 * `polaris chaos` without a cluster: exit codes, written files, the default sink, and that docs/internals/chaos.md has
 * every flag and field.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, afterEach, describe, expect, test, vi } from 'vitest';
import type { ChaosReport } from '../../chaos/row.ts';
import { defaultSink, publish } from '../../src/cli/chaos.ts';
import { progressView } from '../../src/cli/chaos-view.ts';
import { CLEAR_LINE } from '../../src/cli/terminal/escape-codes.ts';
import { rowWith } from '../chaos/rows.ts';
import { run } from './fake-io.ts';

const dir = mkdtempSync(join(tmpdir(), 'polaris-chaos-cli-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));
afterEach(() => vi.unstubAllEnvs());

const KEPT: ChaosReport = { seed: 7, compress: 10, rows: [rowWith(), rowWith({ mode: 'soft' })], skipped: [] };
const LOST = 'nothing is missing: point 4';
const BROKEN: ChaosReport = { ...KEPT, rows: [rowWith(), rowWith({ mode: 'soft', missing: 1, broken: [LOST] })] };

async function published(report: ChaosReport, args: Readonly<Record<string, string>> = {}) {
  const { io, written } = recordedIo();
  const exit = await publish(io, args, report);
  return { exit, ...written };
}

/** Records what a command writes. */
function recordedIo(isTTY = false) {
  const written = { stdout: '', stderr: '' };
  const io = {
    stdout: { isTTY, write: (data: string | Uint8Array) => (written.stdout += String(data)) },
    stderr: { isTTY, write: (data: string | Uint8Array) => (written.stderr += String(data)) },
  };
  return { io, written };
}

describe('a report', () => {
  test('without broken guarantees gives exit code 0 and an empty stderr', async () => {
    const result = await published(KEPT);
    expect(result).toMatchObject({ exit: 0, stderr: '' });
    expect(result.stdout).toContain('| 1,000 | soft |');
  });

  test('with one broken guarantee gives exit code 1 and names it', async () => {
    const result = await published(BROKEN);
    expect(result).toMatchObject({
      exit: 1,
      stderr: `polaris: BROKEN in 1,000 soft at-least-once redis: ${LOST} (--seed 7)\n`,
    });
    expect(result.stdout).toContain('**no**');
  });

  test('is written to the requested files, also with a broken guarantee', async () => {
    const [json, svg] = [join(dir, 'rows.json'), join(dir, 'chart.svg')];
    expect(await published(BROKEN, { json, svg })).toMatchObject({ exit: 1 });
    expect(JSON.parse(readFileSync(json, 'utf8'))).toEqual(BROKEN);
    expect(readFileSync(svg, 'utf8')).toContain('at-least-once, redis, soft');
  });

  test('that cannot be written is an error with the file name', async () => {
    const json = join(dir, 'nowhere', 'rows.json');
    await expect(published(KEPT, { json })).rejects.toMatchObject({
      code: 'FILE_FAILED',
      detail: expect.stringContaining(json),
    });
  });
});

describe('the table at a terminal', () => {
  async function linesOf(report: ChaosReport): Promise<string[]> {
    const { io, written } = recordedIo(true);
    await publish(io, {}, report);
    return written.stdout.trim().split('\n');
  }

  test('aligns job length, crashes, duplicates and missing points', async () => {
    const rows = [rowWith(), rowWith({ length: 50_000, kills: 187, duplicates: 86 })];
    expect(await linesOf({ ...KEPT, rows })).toEqual([
      'JOB LENGTH   CRASHES   DUPLICATES    MISSING',
      '1,000        12        3 (0.30 %)    0',
      '50,000       187       86 (0.17 %)   0',
      '',
      'Seed 7, intervals divided by 10.',
    ]);
  });

  test('names the setting in which runs differ, and the run that broke a guarantee', async () => {
    expect((await linesOf(BROKEN)).slice(0, 3)).toEqual([
      'JOB LENGTH   CRASHES   DUPLICATES   MISSING   GUARANTEES   MODE',
      '1,000        12        3 (0.30 %)   0         kept         kill',
      '1,000        12        3 (0.30 %)   1         BROKEN       soft',
    ]);
  });

  test('is replaced by the reason if every run was skipped', async () => {
    const [line] = await linesOf({ ...KEPT, rows: [], skipped: [{ nemesis: 'clock', reason: 'no library' }] });
    expect(line).toBe('- skipped: clock: no library');
  });
});

describe('the progress', () => {
  function progressOf(isTTY: boolean): string {
    const { io, written } = recordedIo(isTTY);
    const view = progressView(io.stderr);
    view.onStart(1, 3);
    for (const done of [100, 150, 200]) view.onProgress({ done, total: 1_000, kills: 2 });
    view.end();
    return written.stderr;
  }
  const starting = 'Run 2 of 3: starting the cluster';
  const lineAt = (done: number): string => `Run 2 of 3: ${done} of 1,000 points, 2 crashes`;

  test('is one line at a terminal, which is erased at the end', () => {
    expect(progressOf(true).split(CLEAR_LINE)).toEqual(['', starting, lineAt(100), lineAt(150), lineAt(200), '']);
  });

  test('has one line for each tenth of the job in a log', () => {
    expect(progressOf(false).split('\n')).toEqual([starting, lineAt(100), lineAt(200), '']);
  });
});

describe('the default sink', () => {
  test('is a file if no redis-server is in the PATH, with a message', async () => {
    vi.stubEnv('PATH', join(dir, 'empty'));
    const { io, written } = recordedIo();
    expect(await defaultSink(io)).toBe('file');
    expect(written.stderr).toBe('Using a file as the sink: there is no redis-server in the PATH.\n');
  });

  test('is Redis if it is installed, without a message', async () => {
    const bin = join(dir, 'bin');
    mkdirSync(bin);
    writeFileSync(join(bin, 'redis-server'), '', { mode: 0o755 });
    vi.stubEnv('PATH', bin);
    const { io, written } = recordedIo();
    expect(await defaultSink(io)).toBe('redis');
    expect(written.stderr).toBe('');
  });
});

test.each([
  ['--mode', 'hard', 'soft, kill, leader, none'],
  ['--nemesis', 'kill,rain', 'slow-worker'],
  ['--crash-every', '45..15', '15..45'],
  ['--lengths', '0', 'from 1 to'],
  ['--compress', '0', 'above 0'],
  ['--sink', 'paper', 'fenced-redis'],
])('%s %s is a usage error that names the valid values', async (flag, value, named) => {
  const ran = await run(['chaos', flag, value]);
  expect(ran).toMatchObject({ exit: 2, stdout: '' });
  expect(ran.stderr).toContain('polaris: USAGE: ');
  expect(ran.stderr).toContain(named);
});

test.each([
  ['--start 0 --end 5', '--start needs a job'],
  ['trades --lengths 5', '--lengths is only for the built-in test job'],
])('chaos %s is a usage error', async (line, named) => {
  const ran = await run(['chaos', ...line.split(' ')]);
  expect(ran).toMatchObject({ exit: 2, stderr: expect.stringContaining(named) });
});

describe('docs/internals/chaos.md', () => {
  const read = (path: string) => readFileSync(resolve(import.meta.dirname ?? '.', '../../docs', path), 'utf8');
  /** Cells of the rows of the table below a heading. */
  const tableBelow = (heading: string): string[][] => {
    const [, section = ''] = read('internals/chaos.md').split(`\n## ${heading}\n`);
    const lines = (section.split('\n## ')[0] ?? '').split('\n').filter((line) => line.startsWith('| `'));
    return lines.map((line) =>
      line
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.trim()),
    );
  };
  const flags = tableBelow('Flags').map(([flag = '', value = '', fallback = '']) => ({ flag, value, fallback }));

  test('has a row for each flag, with its default', async () => {
    const { stdout } = await run(['chaos', '--help']);
    const options = stdout.slice(stdout.indexOf('--workers'), stdout.indexOf('Examples:')).split(/(?<=\]\n) *(?=--)/);
    const expected = options.map((option) => ({
      flag: `\`${/^--[\w-]+/.exec(option)?.[0]}\``,
      fallback: /\[default: ([^\]]*)\]/.exec(option)?.[1] ?? 'none',
    }));
    expect(flags.map(({ flag, fallback }) => ({ flag, fallback }))).toEqual(expected);
  });

  test.each(['--workers', '--lengths', '--rate', '--crash-every', '--commit-every', '--compress', '--seed'])(
    'has the bounds of %s',
    async (flag) => {
      const { exit, stderr } = await run(['chaos', flag, 'x']);
      expect(exit).toBe(2);
      const bounds = /must be (.*), not "x"/.exec(stderr)?.[1];
      expect(flags.find((row) => row.flag === `\`${flag}\``)?.value.split(';')[0]).toBe(bounds);
    },
  );

  test('has a row for each field of the JSON, and no other', () => {
    const report: ChaosReport = { ...KEPT, skipped: [{ nemesis: 'clock', reason: 'no library' }] };
    const within = (list: 'rows' | 'skipped') => Object.keys(report[list][0] ?? {}).map((key) => `${list}[].${key}`);
    const fields = tableBelow('The JSON').flatMap(([names = '']) => names.split(', '));
    const expected = [...Object.keys(report), ...within('rows'), ...within('skipped')].map((name) => `\`${name}\``);
    expect(fields.sort()).toEqual(expected.sort());
  });
});
