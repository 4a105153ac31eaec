/**
 * The warning for a job type with plain values whose JSON input has a key as null in some rows, and lacks it in
 * others. A column has only one kind of null.
 */
import { abridgedList, headOf } from '../../../base/text/cut-text.ts';
import type { MissingKeyJson } from '../../../protocol/api/datasets.ts';

const KEYS_SHOWN = 3;
const KEY_CHARACTERS_SHOWN = 80;

export function missingAsNull(keys: readonly MissingKeyJson[]): string {
  const names = keys.map(({ name }) => JSON.stringify(headOf(name, KEY_CHARACTERS_SHOWN)));
  return `some rows lack ${abridgedList(names, KEYS_SHOWN)} and others have null, so the job type gets null for both. Test with "== null" or "??", not with "in", undefined or a default`;
}
