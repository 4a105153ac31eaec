// @module-tag process
/**
 * One shell runs the commands of the README in their order, and they print what it shows. The npm commands are left to
 * .ci/run.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { takePorts } from '../../chaos/ports.ts';
import { alignedTable } from '../../src/cli/chaos-view.ts';
import { NO_CLOUD } from '../support/no-cloud.ts';
import { NO_CLUSTER } from '../support/no-cluster.ts';
import { testDirectory } from '../support/test-directory.ts';
import { blocksOf, isRun } from './blocks.ts';

const BLOCKS = blocksOf('README.md');

const PRELUDE = `
exec 2>&1
set -e -o pipefail
trap 'echo "failed: $BASH_COMMAND"' ERR
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
npm() { echo 'not run: the tests have built the program'; }
`;

/** The commands, with free ports and a shorter chaos test. */
async function readmeScript(): Promise<string> {
  const ports = await takePorts(3);
  const replacements: readonly (readonly [string, string])[] = [
    [':707$n', ':$((ports[n - 1]))'],
    ...ports.map((port, index) => [`:707${index + 1}`, `:${port}`] as const),
    ['--lengths 2000 --crash-every 5..15', '--lengths 50 --workers 1 --json chaos.json'],
  ];
  let commands = BLOCKS.filter(isRun)
    .flatMap(({ lines }) => lines)
    .join('\n');
  for (const [written, replacement] of replacements) {
    expect(commands).toContain(written);
    commands = commands.replaceAll(written, () => replacement);
  }
  return [PRELUDE, `ports=(${ports.join(' ')})`, commands].join('\n');
}

/** Links the command `polaris` as `npm run setup` does, and writes the files that the reader saves. */
function prepare(dir: string): void {
  mkdirSync(join(dir, 'bin'));
  symlinkSync(PROGRAM, join(dir, 'bin/polaris'));
  for (const { marks, lines } of BLOCKS) {
    if (marks['file'] === undefined) continue;
    const path = join(dir, marks['file']);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, lines.join('\n'));
  }
}

test('the commands of README.md run, and print what it shows', async () => {
  const dir = testDirectory();
  prepare(dir);
  const env = { ...NO_CLOUD, ...NO_CLUSTER, HOME: dir, PATH: `${join(dir, 'bin')}${delimiter}${process.env['PATH']}` };
  const shell = spawn('bash', ['-c', await readmeScript()], { cwd: dir, env, stdio: ['ignore', 'pipe', 'ignore'] });
  onTestFinished(() => void shell.kill());
  const [output, [exit]] = await Promise.all([text(shell.stdout), once(shell, 'exit')]);
  expect(exit, output).toBe(0);
  expect(output).not.toContain('curl: (');

  const read = (name: string): string => readFileSync(join(dir, name), 'utf8');
  expect(read('out')).toBe(Array.from({ length: 100 }, (_, index) => `${index + 1}\n`).join(''));
  const mails = Array.from({ length: 100 }, (_, point) => `Dear customer ${point}`);
  expect(read('outbox').trimEnd().split('\n').toSorted()).toEqual(mails.toSorted());

  // The shell has no terminal, so the aligned table is rendered from the report of its chaos test.
  const printed = output + alignedTable(JSON.parse(read('chaos.json')));
  const shown = BLOCKS.flatMap(({ language, lines }) => (language === 'text' ? lines : [])).join('\n');
  for (const pattern of [
    /^Verified: 100 of 100 points done, /m,
    /^product,revenue\ntea,750\ncoffee,320$/m,
    /^covered +yes\nmissing +none\nfailed +none$/m,
    /^333333283333335000000$/m,
    // The job of this test ends before its first crash.
    /^JOB LENGTH .*DUPLICATES +MISSING.*\n.* 0( +[a-z, ]+)?$/m,
  ]) {
    expect(shown).toMatch(pattern);
    expect(printed).toMatch(pattern);
  }
});
