/**
 * A busy machine may stall any process for two seconds. This is the timeout for a test in which some calls must reach
 * it and others must not, and whose clock cannot be faked.
 */
export const LONGER_THAN_STALL_MS = 2_500;
