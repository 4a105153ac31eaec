/**
 * The name of a hidden column, which has what the other columns do not give back to job code (data/rows/exact-rows.ts).
 */
export const EXACT_COLUMN = 'polaris.exact';
