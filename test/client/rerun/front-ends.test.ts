// @module-tag process
/**
 * One table of stories, which each front end plays on a real node. The table of the planner gives the action of each
 * step, and the rows that ran show it.
 */

import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { type MapNotice, PolarisClient } from '../../../src/index.ts';
import type { Facts } from '../../../src/rerun/facts.ts';
import { namespacePerTest } from '../../cluster/namespaces.ts';
import { polarisIn } from '../../run/in-process.ts';
import { needs } from '../../support/needs.ts';
import { barePython } from '../../support/python-interpreter.ts';
import { nightly } from '../../support/tiers.ts';
import { project } from '../code-project.ts';
import { CASES } from './cases.ts';

/** Each letter is a row, and `x` fails. The code has this version. */
type Step = readonly [title: string, rows: string, version: number];

interface Story {
  readonly name: string;
  readonly delivery?: 'at-most-once';
  /**
   * The code has another comment in each step. But `map` reuses no rows of two versions, even if only comments differ.
   */
  readonly mapKeepsComment?: true;
  readonly steps: readonly Step[];
}

const STORIES: readonly Story[] = [
  {
    name: 'amend and repair',
    steps: [
      ['a first command', 'abx', 1],
      ['a failed row', 'abx', 1],
      ['changed code', 'abx', 2],
      ['changed code, amend', 'abx', 2],
      ['a repair', 'ab', 2],
      ['over', 'ab', 2],
      ['over, reuse', 'ab', 2],
      ['over', 'ab', 3],
      ['other rows, reuse', 'cax', 3],
      ['changed code', 'cax', 4],
    ],
  },
  {
    name: 'reuse',
    mapKeepsComment: true,
    steps: [
      ['a first command', 'abx', 1],
      ['a repair', 'abc', 1],
      ['other rows, reuse', 'cdaa', 1],
      ['more than a repair', 'cd', 1],
      ['reuse, the rows of an older job', 'abc', 1],
    ],
  },
  {
    name: 'effects',
    delivery: 'at-most-once',
    steps: [
      ['a first command', 'a', 1],
      ['over, effects', 'a', 1],
      ['other rows, reuse, changed code, effects', 'ab', 2],
      ['other rows, reuse, changed code, effects, amend', 'ab', 2],
    ],
  },
  {
    name: 'a spot check',
    delivery: 'at-most-once',
    mapKeepsComment: true,
    steps: [
      ['a first command', 'abx', 1],
      ['a spot check', 't', 1],
      ['a longer list after a spot check, at-most-once', 'abcd', 1],
      ['a repair after a spot check, at-most-once', 'ab', 1],
    ],
  },
  {
    name: 'a name',
    steps: [
      ['a new name', 'ab', 1],
      ['a name, other rows', 'c', 1],
      ['a name, changed code', 'c', 2],
      ['a name, other rows, changed code, amend', 'abd', 2],
      ['a name, again', 'abd', 2],
    ],
  },
  {
    name: 'a name for a run that is over',
    steps: [
      ['a first command', 'ab', 1],
      ['a name, finished', 'ab', 1],
      ['a name, finished', 'ab', 1],
    ],
  },
];

const ADVICE: Readonly<Record<string, RegExp>> = {
  'refuse unfinished': /reuse.*again/,
  'refuse over': /again.*run.?name|run.?name.*again/is,
};

const RUN_NAME = 'story';
const cluster = namespacePerTest();

interface Command extends Pick<Facts, 'again' | 'amend' | 'reuse' | 'isNamed'>, Pick<Story, 'delivery'> {
  readonly cwd: string;
  readonly rows: readonly object[];
  readonly pauseAfter?: number | undefined;
}

interface Player {
  readonly name: string;
  readonly isMap?: true;
  /** All ask the same planner, and the gate repeats a command of each other one in its own tests. */
  readonly playsInGate?: true;
  /** Resolves with all that the front end has printed or thrown. The function is `work.py:f`. */
  readonly invoke: (command: Command) => Promise<string>;
}

const PLAYERS: readonly Player[] = [
  { name: 'polaris run in a folder', invoke: (command) => run(command, {}) },
  {
    name: 'polaris run on a cluster',
    playsInGate: true,
    invoke: (command) => run(command, cluster().env),
  },
  { name: 'polarisd.map', isMap: true, invoke: (command) => mapInPython(command, 'polarisd.map') },
  {
    name: 'the Python client',
    isMap: true,
    invoke: (command) => mapInPython(command, `polarisd.PolarisClient("${cluster().url}").map`),
  },
  { name: 'the TypeScript client', isMap: true, invoke: mapInTypeScript },
];

async function run(command: Command, env: Readonly<Record<string, string>>): Promise<string> {
  const { cwd, rows, isNamed, delivery, pauseAfter } = command;
  writeFileSync(join(cwd, 'rows.jsonl'), rows.map((row) => `${JSON.stringify(row)}\n`).join(''));
  const flags = (['again', 'amend', 'reuse'] as const).filter((flag) => command[flag]).map((flag) => `--${flag}`);
  if (isNamed) flags.push('--run-name', RUN_NAME);
  if (delivery !== undefined) flags.push('--delivery', delivery);
  if (pauseAfter !== undefined) flags.push('--option', `pauseAfter=${pauseAfter}`);
  const words = ['run', './work.py:f', '--input', 'rows.jsonl', '-j', '1', ...flags];
  const { stdout, stderr } = await polarisIn(cwd, words, { env });
  return stdout + stderr;
}

function mapInPython(
  { cwd, rows, again, amend, reuse, isNamed, delivery, pauseAfter }: Command,
  map: string,
): Promise<string> {
  const options = {
    again,
    amend,
    reuse,
    run_name: isNamed ? RUN_NAME : null,
    parallel: 1,
    options: { delivery, pauseAfter },
  };
  const script = `import json, logging, sys, polarisd
logging.basicConfig(level="INFO")
print(*${map}("work.py:f", json.loads(sys.argv[1]), **json.loads(sys.argv[2])))`;
  const [python, ...flags] = barePython();
  const args = [...flags, '-c', script, JSON.stringify(rows), JSON.stringify(options)];
  const env = { ...process.env, ...cluster().env, PYTHONPATH: join(PACKAGE_DIR, 'src/client/python') };
  return new Promise((resolve) => execFile(python, args, { cwd, env }, (_, out, errors) => resolve(out + errors)));
}

async function mapInTypeScript({
  cwd,
  rows,
  again,
  amend,
  reuse,
  isNamed,
  delivery,
  pauseAfter,
}: Command): Promise<string> {
  const lines: unknown[] = [];
  const { url, namespace } = cluster();
  const client = new PolarisClient({ urls: [url], namespace });
  const options = {
    ...{ again, amend, reuse, parallel: 1 },
    ...(isNamed && { runName: RUN_NAME }),
    options: { ...(delivery && { delivery }), ...(pauseAfter && { pauseAfter }) },
    // These are the warnings, and the notice `stored`.
    onNotice: ({ kind, text }: MapNotice) => void (kind !== 'other-items' && lines.push(text)),
  };
  try {
    for await (const answer of client.map(join(cwd, 'work.py:f'), rows, options)) lines.push(answer);
  } catch (thrown) {
    lines.push(thrown);
  }
  return lines.join('\n');
}

function sourceOf(comment: string, version: number, log: string): string {
  return `import polarisd  # ${comment}
def f(row):
    with open(${JSON.stringify(log)}, "a") as log: log.write(row["id"])
    if row["id"] == "x": raise polarisd.NonRetryable("bad row")
    return row["id"] + "@${version}"
`;
}

/** Each kept answer serves one equal row. The other rows are called. */
function expectedOf([, [...rows], version]: Step, kept: readonly string[]) {
  const unused = [...kept];
  const called: string[] = [];
  const answers = rows.flatMap((row) => {
    const at = unused.findIndex((answer) => answer.startsWith(row));
    if (at >= 0) return unused.splice(at, 1);
    called.push(row);
    return row === 'x' ? [] : [`${row}@${version}`];
  });
  return { called: called.sort(), answers, unused };
}

describe.each(PLAYERS)('$name', needs('python3'), ({ isMap, invoke, playsInGate }) => {
  for (const story of STORIES) {
    const options = playsInGate ? {} : nightly();
    test(`runs the rows that the table says: ${story.name}`, options, () => play(story));
  }

  test('reuse goes back to no older answer of a chain of interrupted jobs', playsInGate ? {} : nightly(), async () => {
    // Polaris does not watch files outside the project.
    const [cwd, outside] = [project({}), project({})];
    const [model, log] = [join(outside, 'model'), join(outside, 'calls')];
    const source = `def f(row):
    with open(${JSON.stringify(log)}, "a") as log: log.write(row["id"])
    with open(${JSON.stringify(model)}) as model: return row["id"] + model.read()
`;
    writeFileSync(join(cwd, 'work.py'), source);
    async function ask(letters: string, version: string, more: Partial<Command> = {}) {
      writeFileSync(model, version);
      writeFileSync(log, '');
      const flags = { again: false, amend: false, reuse: false, isNamed: false };
      const output = await invoke({ ...flags, cwd, rows: Array.from(letters, (id) => ({ id })), ...more });
      return { called: readFileSync(log, 'utf8'), output };
    }
    await ask('abcd', '@1');
    await ask('dcbae', '@1', { pauseAfter: 2 });
    expect(await ask('abcde', '@1', { reuse: true })).toMatchObject({ called: 'e' });

    await ask('abcdef', '@2', { pauseAfter: 2 });
    await ask('abcdefg', '@1', { pauseAfter: 1 });
    const { called, output } = await ask('abcdefg', '@2', { reuse: true });
    expect([...called].sort().join('')).toBe('abfg');
    expect(output.match(/\b[a-g]@\d/g)).toEqual(['a@2', 'b@2', 'c@1', 'd@1', 'e@1', 'f@2', 'g@2']);
    expect(output).toMatch(/have older answers/);
  });

  async function play({ steps, delivery, mapKeepsComment }: Story): Promise<void> {
    const cwd = project({});
    const log = join(cwd, 'calls');
    let kept: readonly string[] = [];
    for (const step of steps) {
      const [title, letters, version] = step;
      const { facts, outcome } = CASES.find((one) => one.title === title)!;
      writeFileSync(log, '');
      writeFileSync(join(cwd, 'work.py'), sourceOf(mapKeepsComment && isMap ? '' : title, version, log));
      const rows = Array.from(letters, (id) => ({ id }));
      const output = await invoke({ ...facts, cwd, rows, ...(delivery && { delivery }) });
      // A client throws at a failed row, and leaves its job running.
      for (const { id } of await cluster().client.list({ state: 'running' })) await cluster().client.wait(id);

      const called = [...readFileSync(log, 'utf8')].sort();
      const context = `${title}\n${output}`;
      if (outcome.startsWith('refuse')) {
        const advice = ADVICE[outcome] ?? /amend/;
        expect([called, output], context).toEqual([[], expect.stringMatching(advice)]);
        continue;
      }
      const expected = expectedOf(step, outcome.startsWith('start-over') ? [] : kept);
      expect(called, context).toEqual(expected.called);
      if (outcome === 'start-over changed') expect(output, title).toContain('code');
      if (letters.includes('x')) expect(output, title).toMatch(delivery === undefined ? 'bad row' : 'uncertain');
      else expect(output.match(/\w@\d/g), context).toEqual(expected.answers);
      if (title === 'a spot check') continue;
      // Only a name remembers the rows that an input has left out.
      kept = facts.isNamed ? [...expected.answers, ...expected.unused] : expected.answers;
    }
  }
});
