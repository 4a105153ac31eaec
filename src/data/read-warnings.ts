/**
 * Collects what a reader has to say about a table that it has read to its end.
 */
import type { FormatOptions } from './formats.ts';
import { type ChangedCell, changeWarning } from './text/changed-cells.ts';
import { type GivenTypes, givenType } from './text/text-cells.ts';

export interface ReadWarnings {
  readonly listeners: Required<Pick<FormatOptions, 'onChanged' | 'onWarnings'>>;
  /** Of the last reading. */
  all(): readonly string[];
}

/** @param asked the types that the user gave, which confirm a changed spelling. */
export function readWarnings(asked: GivenTypes, hasStreamTypes = false): ReadWarnings {
  let changed: readonly ChangedCell[] = [];
  let noted: readonly string[] = [];
  return {
    listeners: {
      onChanged(cells) {
        changed = cells.filter(({ column, type }) => givenType(asked, column) !== type);
      },
      onWarnings(warnings) {
        noted = warnings;
      },
    },
    all: () => (changed.length === 0 ? noted : [...noted, changeWarning(changed, hasStreamTypes)]),
  };
}
