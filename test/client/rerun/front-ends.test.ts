// @module-tag process
/**
 * Stages the main cases of the table with each front end on a real node. The table gives the action, and the rows that ran show it.
 */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { builtPath, PACKAGE_DIR } from '../../../src/base/package.ts';
import type { Facts, FrontEnd } from '../../../src/client/rerun/facts.ts';
import { PolarisClient } from '../../../src/index.ts';
import { shareCluster, voters } from '../../cluster/harness.ts';
import { needs } from '../../support/needs.ts';
import { barePython } from '../../support/python-interpreter.ts';
import { project } from '../code-project.ts';
import { CASES } from './cases.ts';

/** Each letter is a row, and `x` fails. The code has this version, and another comment in each step. */
type Step = readonly [title: string, rows: string, version: number];

const STORIES: { readonly [name: string]: readonly Step[] } = {
  unnamed: [
    ['a first command', 'abx', 1],
    ['a failed row', 'abx', 1],
    ['changed code, amend', 'abx', 2],
    ['a repair', 'ab', 2],
    ['finished', 'ab', 2],
    ['changed code, finished', 'ab', 3],
    ['other rows, reuse', 'cax', 3],
    ['changed code', 'cax', 4],
  ],
  named: [
    ['a new name', 'ab', 1],
    ['a name, other rows', 'c', 1],
    ['a name, changed code', 'c', 2],
    ['a name, other rows, changed code, amend', 'abd', 2],
    ['a name, again', 'abd', 2],
  ],
};

const shared = shareCluster(voters(1, ['n1']));
const url = (): string => `http://${shared().cluster.address('n1')}`;

/** Resolves with all that the front end has printed or thrown. The function is `NAME.py:f`. */
type Invoke = (cwd: string, name: string, rows: readonly object[], facts: Facts) => Promise<string>;

const FRONT_ENDS: { readonly [frontEnd in FrontEnd]: Invoke } = {
  run(cwd, name, rows, facts) {
    writeFileSync(join(cwd, 'rows.jsonl'), rows.map((row) => `${JSON.stringify(row)}\n`).join(''));
    const flags = (['again', 'amend', 'reuse'] as const).filter((flag) => facts[flag]).map((flag) => `--${flag}`);
    if (facts.isNamed) flags.push('--run-name', name);
    const args = ['run', `./${name}.py:f`, '--input', 'rows.jsonl', '--url', url(), '-j', '1', ...flags];
    return outputOf(cwd, [process.execPath, builtPath('bin/polaris.js'), ...args]);
  },
  map(cwd, name, rows, { again, amend, reuse, isNamed }) {
    const options = { again, amend, reuse, run_name: isNamed ? name : null, url: url(), parallel: 1 };
    const script = 'import json, sys, polarisd; print(*polarisd.map(**json.loads(sys.argv[1])))';
    return outputOf(cwd, [
      ...barePython(),
      '-c',
      script,
      JSON.stringify({ function: `${name}.py:f`, rows, ...options }),
    ]);
  },
  async client(cwd, name, rows, { again, amend, reuse, isNamed }) {
    const lines: unknown[] = [];
    const client = new PolarisClient({ urls: [url()], onWarning: (text) => lines.push(text) });
    const options = { again, amend, reuse, parallel: 1, ...(isNamed && { runName: name }) };
    try {
      for await (const answer of client.map(join(cwd, `${name}.py:f`), rows, options)) lines.push(answer);
    } catch (thrown) {
      lines.push(thrown);
    }
    for (const { id } of await client.list({ state: 'running' })) await client.wait(id);
    return lines.join('\n');
  },
};

function outputOf(cwd: string, [program = '', ...args]: readonly string[]): Promise<string> {
  const env = { ...process.env, PYTHONPATH: join(PACKAGE_DIR, 'src/client/python') };
  return new Promise((resolve) => execFile(program, args, { cwd, env }, (_, out, errors) => resolve(out + errors)));
}

function sourceOf([title, , version]: Step, log: string): string {
  return `import polarisd  # ${title}
def f(row):
    with open(${JSON.stringify(log)}, "a") as log: log.write(row["id"])
    if row["id"] == "x": raise polarisd.NonRetryable("bad row")
    return row["id"] + "@${version}"
`;
}

describe.each(['run', 'map', 'client'] as const)('%s', { ...needs('python3'), timeout: 120_000 }, (frontEnd) => {
  test.each(Object.entries(STORIES))('runs the rows that the table says: %s', async (story, steps) => {
    const cwd = project({});
    const [name, log] = [`${frontEnd}_${story}`, join(cwd, 'calls')];
    const answers = new Map<string, string>();
    for (const step of steps) {
      const [title, [...rows], version] = step;
      const { facts, outcome } = CASES.find((one) => one.title === `${frontEnd}: ${title}`)!;
      const isRefused = outcome.startsWith('refuse');
      if (outcome.startsWith('start-over')) answers.clear();
      const expected = isRefused ? [] : rows.filter((row) => !answers.has(row));
      for (const row of expected) if (row !== 'x') answers.set(row, `${row}@${version}`);

      writeFileSync(log, '');
      writeFileSync(join(cwd, `${name}.py`), sourceOf(step, log));
      const output = await FRONT_ENDS[frontEnd](
        cwd,
        name,
        rows.map((id) => ({ id })),
        facts,
      );
      expect([...readFileSync(log, 'utf8')].sort(), `${title}\n${output}`).toEqual(expected.toSorted());
      if (outcome === 'start-over changed') expect(output, title).toContain('code');
      if (isRefused) expect(output, title).toContain('amend');
      else if (rows.includes('x')) expect(output, title).toContain('bad row');
      else expect(output.match(/\w@\d/g), `${title}\n${output}`).toEqual(rows.map((row) => answers.get(row)));
    }
  });
});
