/**
 * The column in which tasks emit their combined groups (partial.ts).
 */
export const PARTIAL_COLUMN = 'polaris.groups';
