/**
 * Collects the warnings that a reader reports after reading a whole table.
 */
import type { FormatOptions } from './formats.ts';
import { type ChangedCell, changeWarning } from './text/changed-cells.ts';

export interface ReadWarnings {
  readonly listeners: Required<Pick<FormatOptions, 'onChanged' | 'onWarnings'>>;
  /** Returns the warnings of the most recent read. */
  all(): readonly string[];
}

export function readWarnings(hasStreamTypes = false): ReadWarnings {
  let changed: readonly ChangedCell[] = [];
  let noted: readonly string[] = [];
  return {
    listeners: {
      onChanged(cells) {
        changed = cells;
      },
      onWarnings(warnings) {
        noted = warnings;
      },
    },
    all: () => (changed.length === 0 ? noted : [...noted, changeWarning(changed, hasStreamTypes)]),
  };
}
