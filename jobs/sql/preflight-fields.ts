/**
 * The fields of the metadata that override checks of the preflight. Every node loads this file, so it imports nothing.
 */

export interface PreflightMetadata {
  /** Names of checks whose findings are accepted. */
  readonly allow?: readonly string[];
}

export const PREFLIGHT_FIELDS = { allow: { type: 'array', maxItems: 16, items: { type: 'string' } } };
