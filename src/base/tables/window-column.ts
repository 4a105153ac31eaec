/**
 * The column in which a Master of `windows()` saves its encoded state. A later version may encode the same state in
 * other bytes, so the check of a restore does not compare them.
 */
export const WINDOW_BYTES_COLUMN = 'polaris_bytes';
