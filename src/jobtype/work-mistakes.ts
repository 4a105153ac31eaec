/**
 * Names the mistakes in the `work` method of a Client, and shows the loop that avoids them.
 */

const LOOPS = {
  points: 'for await (const point of task.points())',
  chunks: 'for await (const { start, end } of task.chunks(size))',
  rows: 'for await (const { row } of task.rows())',
  batches: 'for await (const { batch } of task.batches())',
} as const;

/** The method with which the code takes its points. */
export type Loop = keyof typeof LOOPS | 'each';

export const NO_POINT_TAKEN = `work() returned without taking a point: write \`${LOOPS.points} { … }\``;

export const LATE_EMIT = 'emit() was called after work() had returned: await each emit';

export const WORK_WARNINGS = {
  returned: `work() returned rows, which are not part of the result. ${emitAdvice('points')}`,
  refused: 'the result lacks rows, because emit() was called when all its points were acknowledged already',
  late:
    'the result lacks rows, because emit() was called after work() had returned. ' +
    'Await each emit: forEach(async …) does not wait, but `await Promise.all(items.map(…))` does',
} as const;

export const EACH_MISTAKES = {
  late: 'task.each() was called after work() had returned: await what calls it',
  noFunction: 'task.each() needs a function, as in `await task.each(async ({ point, row }) => { … })`',
  exactlyOnce: 'task.each() does not support exactly-once, since a sink takes its points in order',
  emit: 'emit() cannot tell which call of task.each() it belongs to: return the rows from the call instead',
  besides: (other: string): string =>
    `task.each() takes all points of its task, so it cannot be combined with ${other}`,
} as const;

/**
 * The error comes last, since a doubt is cut at its end.
 * @param loop null for a rejection that nothing has awaited
 */
export function strayErrorText(error: string, loop: Loop | null): string {
  const remedy =
    loop === 'each'
      ? 'Do all work inside the calls of task.each(), or use a loop, whose points are done only when work() returns'
      : 'Await all work of a point before it is acknowledged, or before work() returns';
  return `an error came after its points were acknowledged, so they do not run again. ${remedy}. The error: ${error}`;
}

export function noCurrentPoint(loop: Loop): string {
  if (loop === 'each') return `emit() needs a current point, and task.each() has ended: return the rows from its calls`;
  return `emit() needs a current point: take one first, and emit before it is acknowledged. ${emitAdvice(loop)}`;
}

function emitAdvice(loop: keyof typeof LOOPS): string {
  return `Write \`${LOOPS[loop]} { …; await task.emit(rows); }\``;
}

/** Returns false for an empty list, batch or table, and for a value that is not an object. */
export function hasRows(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  if (Array.isArray(value)) return value.length > 0;
  return !isArrow(value) || value.numRows > 0;
}

/** Tells rows from values that code may return incidentally, such as a response or the list of a `Promise.all`. */
export function looksLikeRows(returned: unknown): boolean {
  const first: unknown = Array.isArray(returned) ? returned[0] : returned;
  return hasRows(first) && (isArrow(first) || Object.getPrototypeOf(first) === Object.prototype);
}

function isArrow(value: object): value is { readonly numRows: number } {
  return 'getChildAt' in value && 'numRows' in value;
}
