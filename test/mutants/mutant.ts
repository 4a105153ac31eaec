/**
 * A mutant is a known bug: a text replacement in the source, and the tests that must detect it. Rows up to 35
 * are those of test/raft/core/classic.test.ts.
 */
import { GATE_SEEDS } from '../support/tiers.ts';

/** `find` must occur exactly once in the file. */
export interface Edit {
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

export interface CatchingTest {
  readonly kind: 'test';
  readonly file: string;
  /** The title without those of the surrounding groups. */
  readonly title: string;
  /** The test starts Polaris processes, so the mutated tree is built first. */
  readonly needsBuild?: boolean;
}

/** At least one of these seeds must fail. */
export interface CatchingSeeds {
  readonly kind: 'seeds';
  readonly from: number;
  readonly count: number;
}

export type Catcher = CatchingTest | CatchingSeeds;

export interface Mutant {
  readonly row: number;
  /** Describes the bug. */
  readonly name: string;
  /** Its effect on a cluster. */
  readonly why: string;
  readonly edits: readonly Edit[];
  /** All of them must detect it. */
  readonly catchers: readonly Catcher[];
}

/** The short form of a mutant with one edit and one catcher. */
export type Rule = readonly [name: string, why: string, file: string, find: string, replace: string, catcher: Catcher];

export function mutantsOf(firstRow: number, rules: readonly Rule[]): readonly Mutant[] {
  return rules.map(([name, why, file, find, replace, catcher], at) => ({
    row: firstRow + at,
    name,
    why,
    edits: [{ file, find, replace }],
    catchers: [catcher],
  }));
}

export function test(file: string, title: string): CatchingTest {
  return { kind: 'test', file, title };
}

export function builtTest(file: string, title: string): CatchingTest {
  return { ...test(file, title), needsBuild: true };
}

/** For mutants that the simulator detects with the seeds of the gate. */
export const SEEDS: CatchingSeeds = { kind: 'seeds', from: 1, count: GATE_SEEDS };

/** The number of occurrences of the text. */
export function occurrences(source: string, text: string): number {
  return source.split(text).length - 1;
}

/** Applies the edit. @throws Error when `find` does not occur exactly once. */
export function edited(source: string, { file, find, replace }: Edit): string {
  const count = occurrences(source, find);
  if (count !== 1) throw new Error(`${file} holds this ${count} times, and not once: ${find}`);
  // A function, because dollar signs in a replacement text have a special meaning.
  return source.replace(find, () => replace);
}
