/**
 * `npm run mutants [-- --row N]`: applies each known bug to a copy of the source tree, and checks that the named tests
 * or simulator seeds fail. Only those of the gate count. All of them must pass without a bug. The exit code is 1 if a
 * mutant survives or cannot be judged.
 */
import { parseArgs } from 'node:util';
import { unreachable } from '../../src/base/assert.ts';
import type { Catcher, Mutant } from './mutant.ts';
import { MUTANTS } from './mutants.ts';
import { endAll } from './programs.ts';
import { Tree } from './tree.ts';
import { notGreen, type Verdict, verdictOf } from './verdict.ts';

/** One for each core of a small machine. */
const LANES = 2;
const WORST_FIRST: readonly Verdict['kind'][] = ['broken', 'survived', 'caught'];
const INTERRUPTED = 130;

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

function secondsSince(startedAt: number): string {
  return `${((performance.now() - startedAt) / 1_000).toFixed(1)} s`;
}

function detailOf(verdict: Verdict): string {
  switch (verdict.kind) {
    case 'caught':
      return `\n        by ${verdict.by}\n        ${verdict.finding}`;
    case 'broken':
      return `\n        ${verdict.why}`;
    case 'survived':
      return `\n        not by ${verdict.what}`;
    default:
      return unreachable(verdict);
  }
}

/** The worst result of all catchers. */
async function judge(tree: Tree, mutant: Mutant): Promise<Verdict['kind']> {
  const startedAt = performance.now();
  const verdicts: Verdict[] = [];
  await tree.withEdits(mutant.edits, async () => {
    for (const catcher of mutant.catchers) verdicts.push(await verdictOf(tree.path, catcher));
  });
  const kinds = verdicts.map(({ kind }) => kind);
  const worst = WORST_FIRST.find((kind) => kinds.includes(kind)) ?? 'survived';
  const row = String(mutant.row).padStart(2);
  const details = verdicts.map(detailOf).join('');
  print(`row ${row}  ${worst} after ${secondsSince(startedAt)}: ${mutant.name}${details}`);
  return worst;
}

/** Each lane takes the next item, and has a tree of its own. */
async function inLanes<Item, Result>(
  trees: readonly Tree[],
  items: readonly Item[],
  work: (tree: Tree, item: Item) => Promise<Result>,
): Promise<Result[]> {
  const left = [...items];
  const results: Result[] = [];
  const lane = async (tree: Tree): Promise<void> => {
    for (let item = left.shift(); item !== undefined; item = left.shift()) results.push(await work(tree, item));
  };
  await Promise.all(trees.map(lane));
  return results;
}

/** Catchers that get no build are checked without one: a test that needs it would fail under every mutant. */
function groupsOf(catchers: readonly Catcher[]): Catcher[][] {
  const needsBuild = (catcher: Catcher): boolean => catcher.kind === 'test' && catcher.needsBuild === true;
  return [catchers.filter(needsBuild), catchers.filter((catcher) => !needsBuild(catcher))];
}

function checkUnchanged(tree: Tree, catchers: readonly Catcher[]): Promise<string[]> {
  return tree.withEdits([], () => notGreen(tree.path, catchers));
}

async function run(trees: readonly Tree[], mutants: readonly Mutant[]): Promise<number> {
  const startedAt = performance.now();
  const catchers = mutants.flatMap((mutant) => mutant.catchers);
  print('without a mutant: all that is to catch one');
  const red = (await inLanes(trees, groupsOf(catchers), checkUnchanged)).flat();
  // The other mutants can still be judged, so a red catcher fails the run only at its end.
  if (red.length > 0) print(`not green without a mutant:\n${red.join('\n')}`);
  print(`checked after ${secondsSince(startedAt)}; ${mutants.length} mutants, ${LANES} at a time`);
  const kinds = await inLanes(trees, mutants, judge);
  const count = (wanted: Verdict['kind']): number => kinds.filter((kind) => kind === wanted).length;
  const [caught, survived, broken] = [count('caught'), count('survived'), count('broken')];
  print(`${broken} broken, ${secondsSince(startedAt)} in all`);
  print(`${caught} bugs were caught, and ${survived} went unnoticed`);
  if (red.length > 0) print(`${red.length} catchers fail without a mutant, so their mutants are not judged`);
  return caught === mutants.length && red.length === 0 ? 0 : 1;
}

async function main(): Promise<number> {
  const { values } = parseArgs({ options: { row: { type: 'string', multiple: true, default: [] } } });
  const mutants = MUTANTS.filter(({ row }) => values.row.length === 0 || values.row.includes(String(row)));
  if (mutants.length === 0) throw new Error(`there is no row ${values.row.join(', ')}`);
  const trees = Array.from({ length: LANES }, () => new Tree());
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(INTERRUPTED));
  process.once('exit', () => {
    endAll();
    for (const tree of trees) tree.close();
  });
  return await run(trees, mutants);
}

process.exitCode = await main();
