/**
 * Tests of the checkers: each broken rule must be found within a few seeds.
 */

import { describe, expect, it } from 'vitest';
import { nightly } from '../support/tiers.ts';
import { BROKEN_RULES, type BrokenRule } from './broken-rules.ts';
import { runSeed } from './run.ts';

/** The finding, and after how many seeds; null when nothing was found. */
function find(rule: BrokenRule): { finding: string; seedCount: number } | null {
  const {
    firstSeed = 1,
    seedsMax,
    livenessMs,
    keyedChance = 0,
    sinkChance = 0,
    startChance = 0,
    floodChance = 0,
    codeChance = 0,
  } = rule;
  const chances = { keyedChance, sinkChance, startChance, floodChance, codeChance, limitChance: 0, prefixChance: 0 };
  for (let seedCount = 1; seedCount <= seedsMax; seedCount++) {
    const seed = firstSeed + seedCount - 1;
    // A seed shows a lack of progress only if a correct cluster ends in that time.
    if (livenessMs !== undefined && runSeed(seed, { livenessMs, ...chances, deletionChance: 0 }).failure !== null)
      continue;
    const restore = rule.install?.();
    try {
      const failure = provoke(rule, seed);
      if (failure !== null) return { finding: failure, seedCount };
    } finally {
      restore?.();
    }
  }
  return null;
}

function provoke(rule: BrokenRule, seed: number): string | null {
  if (rule.provoke !== undefined) return rule.provoke(seed);
  const { bugs, livenessMs, keyedChance = 0, sinkChance = 0, startChance = 0, floodChance = 0, codeChance = 0 } = rule;
  return runSeed(seed, {
    keyedChance,
    sinkChance,
    startChance,
    floodChance,
    codeChance,
    limitChance: 0,
    prefixChance: 0,
    deletionChance: 0,
    ...(bugs && { bugs }),
    ...(livenessMs && { livenessMs }),
  }).failure;
}

describe('broken rules are caught', nightly(), () => {
  for (const rule of BROKEN_RULES) {
    it(rule.name, { timeout: 300_000 }, () => {
      const found = find(rule);
      const text = found?.finding.split('\n')[0]?.slice(0, 160);
      process.stdout.write(`  ${rule.name}: ${found === null ? 'not found' : `${found.seedCount} seeds, ${text}`}\n`);
      expect(found, `${rule.name} is not found in ${rule.seedsMax} seeds`).not.toBeNull();
    });
  }
});
