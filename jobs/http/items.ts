/**
 * The items of `each`: finds them in an answer, gives each to its row, and judges it by `expect`.
 */
import { abridged } from '../../src/base/text/cut-text.ts';
import type { Range } from '../../src/base/types.ts';
import { isObject, type Json, parseJson, propertyOf } from '../../src/data/text/json-parser.ts';
import { ITSELF } from '../../src/data/text/json-paths.ts';
import { jsonText } from '../../src/data/text/json-shapes.ts';
import { matchAnswers, matchFields, type SentRows } from '../../src/jobtype/calls/answer-matching.ts';
import { ACCEPTED_BY, errorIn } from './answer-rules.ts';
import { type Call, type CallPlan, columnsOf, type InputRow } from './calls.ts';
import { countsFailures, failureIn, isEmpty, rejectionIn, unmetBy, valueAt } from './expectation.ts';
import { type Content, find, pathsOf } from './fields.ts';
import { membersOf, sliceAt } from './json-slices.ts';
import type { HttpMetadata, ResultColumns } from './metadata.ts';
import { chosenAction } from './verdict.ts';

export interface ItemReading {
  readonly each: string;
  readonly metadata: HttpMetadata;
  readonly plan: CallPlan;
  readonly mask: (text: string) => string;
  /** The answer is a 207, whose items are judged also without an expectation. */
  readonly isMultiStatus: boolean;
}

export const NO_LIST = '"each" finds no list at';
const NOT_FOUND = /^not.?found/i;
const EXPLANATIONS = ['error', 'errors', 'message', 'reason', 'detail'];
const NULL_ITEM: Content = { text: 'null', json: null };
/** Characters of a bad item that its error quotes, the same as for a bad answer. */
const EXCERPT_CHARACTERS = 200;

/** @returns for each row its item or why the row fails; or why all rows fail */
export function itemsOf(
  content: Content,
  range: Range,
  rows: readonly InputRow[],
  { each, metadata: { match, result = 'status', expect, status }, plan, mask, isMultiStatus }: ItemReading,
): readonly (Content | string)[] | string {
  const found = find(content, each, mask);
  if (typeof found === 'string') return `${NO_LIST} "${each}": ${found}`;
  if (!Array.isArray(found.value)) return `${NO_LIST} "${each}"`;
  const list: readonly Json[] = found.value;
  const sent = sentRows(range, plan.asSent(range, rows), plan);
  if (matchFields(match) === null && list.length !== sent.count)
    return `the number of items at "${each}" is ${list.length}, and of rows ${sent.count}; "match" can name their key`;
  const listed = membersOf(sliceAt(content.text, found.keys)).map(({ text }, at) => ({ text, json: list[at] }));
  const items = match === undefined ? inOrderOfIndex(listed, each) : listed;
  if (typeof items === 'string') return items;
  const { ofItem } = plan.expectations;
  const paths = pathsOf(result);
  const isAccepted = chosenAction(200, status) !== undefined;
  // Items are verdicts on their rows if none is collected, or if the answer says that some have failed.
  const areVerdicts = expect === undefined && (result === 'status' || countsFailures(content.json ?? null));
  const callOf = (row: number) =>
    plan.call({ start: range.start + row, end: range.start + row + 1 }, rows.slice(row, row + 1), () => '');
  const errorOf = ({ text, json = null }: Content, row?: number) => {
    if (isAccepted) return null;
    const isEcho = (name: string, value: Json) => row !== undefined && hasField(callOf(row), name, value);
    // A lookup that finds nothing has an answer.
    const isAnswer = (name: string, value: Json) =>
      (typeof value === 'string' && NOT_FOUND.test(value)) || isEcho(name, value);
    const failure = areVerdicts
      ? failureIn(json, isEcho)
      : isVerdict(json, result, paths)
        ? failureIn(json, isAnswer)
        : null;
    if (failure !== null) return `${failure}${ACCEPTED_BY}`;
    return expect === undefined ? errorIn(text, paths) : null;
  };
  const isJudged = ofItem !== undefined || isMultiStatus;
  // The order of items that are neither stored nor judged does not matter.
  if (match === undefined && result === 'status' && !isJudged && !items.some((item) => errorOf(item))) return items;
  const pairings = matchAnswers(sent, { count: items.length, value: (at) => items[at]!.json }, match);
  if (typeof pairings === 'string') return mask(pairings);
  const judged = pairings.map((pairing, row) => {
    if (pairing === null) return NULL_ITEM;
    if (typeof pairing !== 'number') return mask(pairing.error);
    const item = items[pairing]!;
    const json = item.json ?? null;
    const why = ofItem !== undefined ? unmetBy(ofItem, json) : isMultiStatus ? failureIn(json) : errorOf(item, row);
    if (why === null) return item;
    return `in the item of this row ${why}: ${abridged(mask(item.text).replace(/\s+/g, ' '), EXCERPT_CHARACTERS)}`;
  });
  const isUnexplained =
    isMultiStatus && ofItem === undefined && !judged.some((item) => item === NULL_ITEM || typeof item === 'string');
  const beside = isUnexplained ? failureIn(content.json ?? null) : null;
  return beside === null
    ? judged
    : `beside its items ${beside}, and no item shows a failure; judge the items with "expect"`;
}

/**
 * Whether an item tells the outcome for its row, in place of the record that `result` collects. A record may have a
 * status of its own, so an error status counts only beside a missing value or an explanation.
 */
function isVerdict(json: Json, result: ResultColumns, paths: readonly string[]): boolean {
  const lacking = paths.filter((path) => path !== ITSELF && (valueAt(json, path) ?? null) === null);
  if (result !== 'body' && lacking.length === paths.length) return true;
  const isExplained = EXPLANATIONS.some((name) => !isEmpty(valueAt(json, name)));
  return (lacking.length > 0 || isExplained) && rejectionIn(json) !== null;
}

/** Whether a request has this field with this value, at any depth of its JSON. */
function hasField({ body }: Call, name: string, value: Json): boolean {
  const field = `${JSON.stringify(name)}:${jsonText(value)}`;
  return body !== null && (body.includes(`${field},`) || body.includes(`${field}}`));
}

/**
 * Sorts items by their `index` field, which services that reorder items often add. Returns an error text if it is
 * inconsistent.
 */
function inOrderOfIndex(items: readonly Content[], each: string): readonly Content[] | string {
  if (items.some((item) => indexOf(item) === null)) {
    const isInPlace = items.every((item, at) => (indexOf(item) ?? at) === at);
    return isInPlace ? items : `only some items at "${each}" have the field "index", and it is not their place`;
  }
  const ordered = items.toSorted((one, other) => Number(indexOf(one)) - Number(indexOf(other)));
  const [first = 0, ...others] = ordered.map((item) => Number(indexOf(item)));
  const isConsecutive = others.every((index, at) => index === first + 1 + at);
  return isConsecutive ? ordered : `the field "index" of the items at "${each}" does not number them`;
}

function indexOf({ json }: Content): number | null {
  const index = json !== undefined && isObject(json) ? propertyOf(json, 'index') : undefined;
  const isDigits = typeof index === 'string' && /^\d+$/.test(index);
  return isDigits || Number.isInteger(index) ? Number(index) : null;
}

/** A request without `{rows}` tells the service only its points. */
function sentRows({ start, end }: Range, rows: readonly InputRow[], plan: CallPlan): SentRows {
  const columns = [...new Set(plan.sentColumns.flatMap((column) => column ?? columnsOf(rows)))];
  const hasRows = rows.length > 0 && columns.length > 0;
  const pointAt = (at: number) => plan.pointsOf({ start: start + at, end }).start;
  return {
    count: end - start,
    columns: hasRows ? columns : ['point'],
    value: (at, column) =>
      !hasRows && column === 'point' ? pointAt(at) : parseJson(rows[at]?.value(column) ?? 'null'),
    isSame: (one, other) => hasRows && columns.every((name) => rows[one]!.value(name) === rows[other]!.value(name)),
  };
}
