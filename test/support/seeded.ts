/**
 * Set-up of every test file: properties are checked with the same values in each run, so that none fails by luck.
 * FC_SEED sets others.
 */
import fc from 'fast-check';
import { runsOfTier } from './tiers.ts';

/** The default of fast-check. */
const RUNS = 100;

fc.configureGlobal({ seed: Number(process.env['FC_SEED'] ?? 1), numRuns: runsOfTier(RUNS) });
