/**
 * Restores a Master, and compares what its `state` returns afterwards with the saved state.
 *
 * A wrong `restore` runs for the first time after a crash, and would silently change the result. But a correctly
 * restored state need not come back equal: it may hold the time, or change its order. So each column is compared as a
 * bag of values, and a clock is ignored.
 */

import type { RecordBatch } from 'apache-arrow';
import { hasCode } from '../../../base/failures/expected-errors.ts';
import { WINDOW_BYTES_COLUMN } from '../../../base/tables/window-column.ts';
import { valuesOf } from '../../../data/arrow/column-values.ts';
import { hasJsonText, parsedValue } from '../../../data/rows/json-objects.ts';
import { originalRows, withoutOriginals } from '../../../data/rows/original-rows.ts';
import { writePieces } from '../../../data/rows/piece-writer.ts';
import { refusingArrowMembers, withArrowAdvice } from '../../../jobtype/views/arrow-members.ts';
import type { CalledMaster } from './called-master.ts';
import { viewOf } from './collect-call.ts';
import { type Conversion, eachBatch } from './master-batches.ts';
import { isValue, readArrowState, readPlainState, type StoredBatches, stateInColumns } from './master-state.ts';
import { Bag, Column, StateValues, type UnnamedFields } from './state-values.ts';

interface StateDifference {
  /** True if saved values are missing or NaN, which is named before any other difference. */
  readonly isLoss: boolean;
  readonly text: string;
}

/** The values of a state, and the classes of its instances. */
interface Contents {
  readonly values: StateValues;
  readonly classes: readonly string[];
}

/** A value of the clock is at most this far from the present. `state` may have read it before a long conversion. */
const CLOCK_MS_MAX = 60_000;

type CheckOptions = Pick<Conversion, 'spillPath' | 'progressed'>;

const ARROW_ADVICE =
  'restore() gets a list of Arrow batches: read them with `for (const batch of batches) for (const row of batch) …`';
const PLAIN_ADVICE = 'restore() gets what state() has returned, and must set each field from it';

/** Calls `restore`, and returns the gravest difference, or null. @throws what `restore` throws */
export async function restoreChecked(
  called: CalledMaster,
  batches: StoredBatches,
  { progressed = () => {}, spillPath }: CheckOptions = {},
): Promise<string | null> {
  const saved = await restore(called, batches, progressed);
  progressed();
  const difference = await differenceFrom(saved, called, progressed, spillPath);
  return difference && `${difference.text}. ${called.isPlain ? PLAIN_ADVICE : ARROW_ADVICE}`;
}

/** Returns the saved values. They are read first, because `restore` may modify its argument. */
async function restore(
  { master, isPlain }: CalledMaster,
  stored: StoredBatches,
  progressed: () => void,
): Promise<Contents> {
  const values = new StateValues(progressed);
  if (isPlain) {
    const { value, classes } = await readPlainState(stored, progressed);
    values.add(value);
    try {
      await master.restore?.(Array.isArray(value) ? refusingArrowMembers(value) : value);
    } catch (thrown) {
      // Code that expects a list of batches iterates over the state, or over its rows.
      throw withArrowAdvice(thrown, /is not iterable/);
    }
    return { values, classes };
  }
  const batches = await readArrowState(stored, progressed);
  for (const batch of batches) addBatch(values, batch);
  await master.restore?.(batches.map(viewOf));
  return { values, classes: [] };
}

async function differenceFrom(
  saved: Contents,
  { master, isPlain }: CalledMaster,
  progressed: () => void,
  spillPath: string | undefined,
): Promise<StateDifference | null> {
  const values = new StateValues(progressed, saved.values);
  let classes: readonly string[] = [];
  try {
    const state: unknown = await master.state?.();
    if (isPlain && isValue(state)) {
      // The pieces are dropped. Writing them refuses what cannot be stored, such as a cycle.
      classes = writePieces(state, progressed);
      values.add(state);
    } else {
      const conversion = { use: 'state', isPlain, progressed, spillPath } as const;
      for await (const batch of eachBatch(stateInColumns(state, isPlain), conversion)) {
        if (isPlain) values.add(originalRows(batch));
        else addBatch(values, batch);
      }
    }
  } catch (thrown) {
    if (hasCode(thrown, 'BLOB_STORE_FULL')) throw thrown;
    // A correct `state` may throw here, if it needs a field that only `collect` sets.
    return hasCode(thrown, 'BAD_SCHEMA', 'BAD_DATA') ? compare(saved.values.root, new Column()) : null;
  }
  return compare(saved.values.root, values.root) ?? compareClasses(saved.classes, classes);
}

function addBatch(values: StateValues, batch: RecordBatch): void {
  const { schema, data } = withoutOriginals(batch);
  for (const [index, field] of schema.fields.entries()) {
    const stored = valuesOf(data.children[index]!);
    values.addField(field.name, hasJsonText(field) ? stored.map((value) => parsedValue(field, value)) : stored);
  }
}

function compare(saved: Column, restored: Column): StateDifference | null {
  let first: StateDifference | null = null;
  for (const difference of differencesOf(saved, restored, null, 0)) {
    if (difference.isLoss) return difference;
    first ??= difference;
  }
  return first;
}

/** @param newGaps how many more objects lack this field than when the state was saved */
function* differencesOf(
  saved: Column,
  restored: Column,
  path: string | null,
  newGaps: number,
): Generator<StateDifference> {
  const name = `"${path ?? 'the state'}"`;
  const before = saved.values;
  const after = restored.values;
  if (hasLost(before, after, newGaps)) {
    const missing = before.count - after.count;
    yield lossOf(before.count === 1 ? `${name} is` : `${missing} of the ${before.count} values of ${name} are`);
  } else if (before.count + before.blanks > 0 && !before.equals(after)) {
    if (path !== WINDOW_BYTES_COLUMN && !isClock(restored)) yield changeOf(name);
  }
  for (const [key, field] of saved.fields) {
    const other = restored.fields.get(key) ?? new Column();
    const gaps = restored.objectCount - other.fieldCount - (saved.objectCount - field.fieldCount);
    yield* differencesOf(field, other, path === null ? key : `${path}.${key}`, restored.objectCount > 0 ? gaps : 0);
  }
  if (saved.unnamed !== null)
    yield* differencesOfUnnamed(saved.unnamed, restored.unnamed ?? { paths: new Bag(), values: new Bag() }, name);
}

/** Returns true if a column holds the present time and nothing else, as a date, a text, seconds or milliseconds. */
function isClock({ values, lastValue }: Column): boolean {
  if (values.count !== 1) return false;
  const time = typeof lastValue === 'string' ? Date.parse(lastValue) : Number(lastValue);
  return [time, 1_000 * time].some((ms) => Math.abs(ms - Date.now()) <= CLOCK_MS_MAX);
}

/** Further keys are no difference, like further columns. */
function* differencesOfUnnamed(
  saved: UnnamedFields,
  restored: UnnamedFields,
  name: string,
): Generator<StateDifference> {
  if (!saved.paths.isWithin(restored.paths) || hasLost(saved.values, restored.values, 0))
    yield lossOf(`values of some keys of ${name} are`);
  else if (restored.values.count < saved.values.count || !saved.values.isWithin(restored.values)) yield changeOf(name);
}

/** Fewer values are no loss if duplicates were removed, or if rows were merged into new values. */
function hasLost(before: Bag, after: Bag, newGaps: number): boolean {
  if (after.count >= before.count) return false;
  return after.blanks + newGaps > before.blanks || (after.isWithin(before) && !before.isWithin(after));
}

function lossOf(what: string): StateDifference {
  return { isLoss: true, text: `after restore(), ${what} missing or NaN in state()` };
}

function changeOf(name: string): StateDifference {
  return { isLoss: false, text: `after restore(), state() has other values of ${name} than were saved` };
}

/** A getter that is lost reads as undefined, without an error. */
function compareClasses(saved: readonly string[], restored: readonly string[]): StateDifference | null {
  const name = saved.find((one) => !restored.includes(one));
  if (name === undefined) return null;
  const text = `after restore(), the instances of ${name} lack their methods and getters: create them again with new ${name}`;
  return { isLoss: false, text };
}
