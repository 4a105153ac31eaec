/**
 * Keeps the house: what a compiler does not see and a reader should not have to look for.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { describe, expect, test } from 'vitest';
import { PROTOCOL_MIN, SINCE } from '../src/base/protocol.ts';
import { BUNDLED_TYPES } from '../src/state/model/job-traits.ts';

const ROOT = resolve(import.meta.dirname ?? '.', '..');
/** Lowest first; a file may import from its own layer and from those before it. */
const LAYERS = [
  'base',
  'raft',
  'state',
  'protocol',
  'leader',
  'data',
  'jobtype',
  'rerun',
  'worker',
  'web',
  'http',
  'node',
  'client',
  'run',
  'cli',
] as const;
/** Folders of `test/` that are not named after one of `src/`. */
const OTHER_TEST_FOLDERS = [
  // Named after the other top folders.
  ...['chaos', 'docs', 'jobs'],
  // Tests of the whole system.
  'upgrade',
  ...['cluster', 'conformance', 'differential', 'golden', 'kubernetes', 'model', 'scenarios', 'sim'],
  ...['silence', 'size'],
  // Tools and helpers.
  ...['bench', 'mutants', 'proof', 'support'],
];
const FUNCTION_LINES_MAX = 70;

interface Source {
  readonly path: string;
  readonly text: string;
  readonly lines: readonly string[];
}

function sources(folder: string): Source[] {
  const found: Source[] = [];
  for (const entry of readdirSync(join(ROOT, folder), { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) found.push(...sources(path));
    else if (/\.tsx?$/.test(entry.name)) {
      const text = readFileSync(join(ROOT, path), 'utf8');
      found.push({ path, text, lines: text.split('\n') });
    }
  }
  return found;
}

function foldersOf(folder: string): string[] {
  const entries = readdirSync(join(ROOT, folder), { withFileTypes: true });
  return entries.flatMap((entry) => (entry.isDirectory() ? [entry.name] : [])).sort();
}

const product = ['src', 'bin', 'jobs', 'chaos'].flatMap(sources);
/** This file names what it bans, so it does not judge itself. */
const tests = sources('test').filter((source) => source.path !== 'test/tidy.test.ts');
const everything = [...product, ...tests];

/** Lines without comments and strings, so that prose may name what code may not. */
function code(source: Source): string {
  return source.text
    .replace(/\/\*[\s\S]*?\*\//g, (comment) => comment.replace(/[^\n]/g, ' '))
    .replace(/(^|[^:])\/\/.*$/gm, '$1');
}

function imports(source: Source): string[] {
  return [...source.text.matchAll(/(?:from|import)\s*\(?\s*'([^']+)'/g)].map((match) => match[1] ?? '');
}

type Edge = readonly [from: string, to: string];

/** Type imports and dynamic imports count, too. */
function importEdges(source: Source): Edge[] {
  return imports(source)
    .filter((name) => name.startsWith('.'))
    .map((name) => [source.path, join(dirname(source.path), name)]);
}

/** One cycle for each edge by which a depth-first search returns into its own path. */
function cycles(edges: readonly Edge[]): string[] {
  const targets = new Map<string, Set<string>>();
  for (const [from, to] of edges) targets.set(from, (targets.get(from) ?? new Set()).add(to));
  const visited = new Set<string>();
  const visit = (name: string, path: readonly string[]): string[] => {
    if (path.includes(name)) return [[...path.slice(path.indexOf(name)), name].join(' → ')];
    if (visited.has(name)) return [];
    visited.add(name);
    return [...(targets.get(name) ?? [])].flatMap((target) => visit(target, [...path, name]));
  };
  return [...targets.keys()].flatMap((name) => visit(name, []));
}

function layerOf(path: string): number {
  const [top, layer] = path.split('/');
  return top === 'src' ? LAYERS.indexOf(layer as (typeof LAYERS)[number]) : -1;
}

function offenders(from: readonly Source[], pattern: RegExp): string[] {
  return from.flatMap((source) =>
    code(source)
      .split('\n')
      .flatMap((line, at) => (pattern.test(line) ? [`${source.path}:${at + 1}: ${line.trim()}`] : [])),
  );
}

/** @throws for a path that matches no file, since a check of it would pass after a move */
function productAt(...paths: string[]): Source[] {
  return paths.flatMap((prefix) => {
    const found = product.filter(({ path }) => path.startsWith(prefix));
    if (found.length === 0) throw new Error(`${prefix} matches no file`);
    return found;
  });
}

function without(all: readonly Source[], ...paths: string[]): Source[] {
  const excepted = productAt(...paths);
  return all.filter((source) => !excepted.includes(source));
}

const pure = productAt('src/raft/core/', 'src/state/', 'src/rerun/planner.ts');
/** These run in the simulator. */
const daemon = productAt(
  'src/protocol/interfaces/',
  'src/leader/',
  'src/worker/core/',
  'src/node/core/',
  'src/base/pacing/token-bucket.ts',
);

describe('layers', () => {
  test('no import goes upward', () => {
    const upward = product
      .flatMap(importEdges)
      .filter(([from, to]) => layerOf(from) >= 0 && layerOf(to) > layerOf(from))
      .map(([from, to]) => `${from} imports ${to}`);
    expect(upward).toEqual([]);
  });

  test('no file imports one that imports it, directly or through others, not even for a type', () => {
    expect(cycles(product.flatMap(importEdges))).toEqual([]);
  });

  test('no folder of src imports one that imports it', () => {
    const edges = productAt('src/').flatMap(importEdges);
    const betweenFolders = edges.map(([from, to]): Edge => [dirname(from), dirname(to)]);
    expect(cycles(betweenFolders.filter(([from, to]) => from !== to))).toEqual([]);
  });

  test('a bundled job type calls a function through src/jobtype/calls, and imports nothing of the loop for functions', () => {
    const edges = productAt('jobs/').flatMap(importEdges);
    const loop = productAt('src/worker/jobhost/function/').map(({ path }) => path);
    expect(edges.filter(([, to]) => loop.includes(to))).toEqual([]);
  });

  test('only bin imports the command line', () => {
    const importers = product
      .flatMap(importEdges)
      .filter(([from, to]) => to.startsWith('src/cli/') && !from.startsWith('src/cli/'))
      .map(([from]) => from);
    expect(importers).toContain('bin/polaris.ts');
    expect(importers.filter((path) => !path.startsWith('bin/'))).toEqual([]);
  });

  test('the engine of a run neither prints nor ends the process', () => {
    // The worker behind a prefix is a process of its own, whose standard streams are its channel.
    const engine = without(productAt('src/run/'), 'src/run/machines/piped-worker.ts');
    expect(offenders(engine, /(?<![#.])\bprocess\.(stdout|stderr|argv|exit)|\bconsole\./)).toEqual([]);
  });

  test('every folder of src is a layer', () => {
    expect(foldersOf('src')).toEqual(LAYERS.toSorted());
  });

  test('every folder of test is named after the folder of src that it tests, or is listed', () => {
    const layers = foldersOf('src');
    expect(foldersOf('test').filter((name) => !layers.includes(name))).toEqual(OTHER_TEST_FOLDERS.toSorted());
  });

  test('the pure layers import nothing of Node', () => {
    const found = pure.flatMap((source) =>
      imports(source)
        .filter((name) => name.startsWith('node:'))
        .map((name) => `${source.path}: ${name}`),
    );
    expect(found).toEqual([]);
  });

  test('the pure layers and the daemon read no clock, use no randomness and set no timers', () => {
    const banned =
      /\b(Date\.now|new Date|performance\.now|hrtime|Math\.random|randomUUID|setTimeout|setInterval|setImmediate|queueMicrotask)\b/;
    expect(offenders([...pure, ...daemon], banned)).toEqual([]);
  });

  test('the pure layers know no promises', () => {
    expect(offenders(pure, /\b(async|await|Promise)\b/)).toEqual([]);
  });
});

describe('safety', () => {
  test('nothing is written to LevelDB unsynced', () => {
    // A chained batch collects writes in memory; an awaited call writes to the disk.
    const writes = product
      .filter((source) => source.path.startsWith('src/raft/store/'))
      .flatMap((source) => code(source).match(/await [^;]*\.(?:put|del|write|batch)\([^;]*;/g) ?? []);
    expect(writes.length).toBeGreaterThan(0);
    expect(writes.filter((call) => !call.includes('sync: true'))).toEqual([]);
  });

  test('only codecs, the replay rules and the readers of stored data name a version that is not served', () => {
    const codecs = [
      'src/state/codec/',
      'src/state/commands/',
      'src/state/registries/state-snapshot.ts',
      'src/state/audit/audit-log.ts',
    ];
    const others = without(product, ...codecs).filter(({ path }) => !/\/_?upgrade\//.test(path));
    const gate =
      /[pP]rotocol\)? (?:[<>]=?|[=!]==) [1-9]|\b(?:since|optionalSince|refusalBefore)\([1-9]|\bsince: [1-9]|_SINCE = [1-9]/;
    const mention = /\b(?:[pP]rotocol|format)(?: version)? (?:[1-9]|1[0-2])\b|(?<![\d.])0\.[1-6]\.0(?![.]?\d)/;
    expect([...offenders(others, gate), ...offenders(others, mention)]).toEqual([]);
    expect(Object.entries(SINCE).filter(([, version]) => version <= PROTOCOL_MIN)).toEqual([]);
  });

  test('no getter follows a spread, since the build would replace it with its value', () => {
    const getter = /^( +)\.\.\..*\n(?:\1.*\n)*?\1get \w+\(\)/m;
    expect(product.filter(({ text }) => getter.test(text)).map(({ path }) => path)).toEqual([]);
  });

  test('no check is silenced', () => {
    expect(offenders(everything, /@ts-(ignore|nocheck|expect-error)|\bas any\b|: any\b/)).toEqual([]);
    expect(offenders(tests, /\b(test|it|describe)\.(only|todo)\(/)).toEqual([]);
  });

  test('no test has the timeout of one second that vi.waitFor and vi.waitUntil have by default', () => {
    expect(offenders(tests, /\bvi\.wait(For|Until)\((?!.*\d_000\b).*\);$/)).toEqual([]);
  });

  test('a test is skipped only by needs(), which names what would run it', () => {
    // The second file skips tests of the last release, and none of this tree.
    const skippers = ['test/support/needs.ts', 'test/proof/last-release/command.ts'];
    const others = tests.filter(({ path }) => !skippers.includes(path));
    const skips = /\.(skipIf|runIf)\b|\b(test|it|describe|context)(\.\w+)*\.skip\b|\{ skip \}\) =>|\bskip: true\b/;
    expect(offenders(others, skips)).toEqual([]);
  });

  test('nothing is left over', () => {
    const words = ['TO' + 'DO', 'FIX' + 'ME', 'X' + 'XX', 'HA' + 'CK'];
    const found = everything.flatMap((source) =>
      source.lines.flatMap((line, at) =>
        words.some((word) => new RegExp(`\\b${word}\\b`).test(line)) ? [`${source.path}:${at + 1}`] : [],
      ),
    );
    expect(found).toEqual([]);
  });
});

describe('tables', () => {
  test('the engine asks for the traits or the rules of a job type, and compares no name', () => {
    const engine = without(
      [...daemon, ...productAt('src/state/', 'src/worker/jobhost/', 'src/http/', 'src/data/reuse/')],
      'src/state/model/job-traits.ts',
      'src/http/jobs/bundled/',
    );
    const name = `(?:'(?:${BUNDLED_TYPES.join('|')})'|HTTP\\b)`;
    const comparisons = [
      // Raft has a message whose type is `append`.
      `(?<!\\btype )[!=]== ${name}|${name} [!=]==|case ${name}`,
      `[nN]ame\\.\\w+\\(${name}`,
      // A list or a set of names is made to be compared with.
      `(?<![\\w.)\\]])\\[(?:'[^']*', )*(?!HTTP)${name}[,\\]]`,
    ];
    expect(offenders(engine, new RegExp(comparisons.join('|')))).toEqual([]);
  });

  test('only the table of reasons reads the text of a reason', () => {
    const readers = [
      'src/state/model/reasons.ts',
      // These files read the errors of calls and of imports, which are not reasons of jobs.
      ...[
        'src/base/services/retry-after.ts',
        'src/base/failures/task-pause.ts',
        'src/worker/jobhost/node/load-problem.ts',
      ],
    ];
    const readings = [
      /[rR]eason\??\.(startsWith|endsWith|includes|indexOf|match|search|split|replace)\(/,
      /\.(test|exec|includes)\([\w.]*[rR]eason\b/,
      // A single word is the tag of a union, and not a sentence.
      /[rR]eason [!=]== ([A-Z`]|'[^']* )/,
      /([!=]== |case |With\(|includes\()REASONS\b|\bREASONS\.\w+ [!=]==/,
    ];
    const others = without(productAt('src/', 'jobs/'), ...readers);
    expect(readings.flatMap((reading) => offenders(others, reading))).toEqual([]);
  });
});

describe('shape', () => {
  test(`no function has more than ${FUNCTION_LINES_MAX} lines`, () => {
    expect(product.flatMap(longFunctions)).toEqual([]);
  });

  test('every file of the product says what it is for', () => {
    const silent = product
      .filter((source) => !/^(#!.*\n)?\/\*\*\n \* \S/.test(source.text))
      .map((source) => source.path);
    expect(silent).toEqual([]);
  });

  test('no default exports and no barrels', () => {
    expect(offenders(product, /export default|^export \* from/)).toEqual([]);
  });
});

/** Functions and methods by the indentation of their first and last lines, which the formatter keeps honest. */
function longFunctions(source: Source): string[] {
  const found: string[] = [];
  const opening =
    /^(\s*)(?:export )?(?:async )?(?:static )?(?:function\b.*|[#\w]+\(.*\).*|[#\w]+\($|(?:get|set) \w+\(.*|const \w+ = .*=>) ?.*\{$/;
  source.lines.forEach((line, at) => {
    const match = opening.exec(line);
    if (match === null || /^\s*(if|for|while|switch|return|describe|test)\b/.test(line)) return;
    const end = source.lines.findIndex((later, index) => index > at && later.startsWith(`${match[1]}}`));
    if (end - at + 1 > FUNCTION_LINES_MAX) found.push(`${source.path}:${at + 1}: ${end - at + 1} lines`);
  });
  return found;
}
