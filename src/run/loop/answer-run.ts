/**
 * The answers of consecutive rows, as views of the frame that brought them. An object per answer would cost more than a cheap call.
 */
import type { Range } from '../../base/types.ts';

export interface AnswerRun extends Range {
  readonly kind: 'answers';
  /** The row and the length of each answer, as `encodeAnswers` writes them. */
  readonly index: Int32Array;
  readonly bytes: Uint8Array;
}

/** @param body of a report, which must be aligned. @param runBytes a run ends with the answer that reaches this size */
export function* runsOf(body: Uint8Array, count: number, runBytes: number): Generator<AnswerRun> {
  if (count === 0) return;
  const index = new Int32Array(body.buffer, body.byteOffset, 2 * count);
  for (let at = 0, offset = index.byteLength; at < index.length; ) {
    const [first, firstOffset, start] = [at, offset, index[at]!];
    let end = start;
    for (; index[at] === end && offset - firstOffset < runBytes; at += 2, end++) offset += Math.max(0, index[at + 1]!);
    yield { kind: 'answers', start, end, index: index.subarray(first, at), bytes: body.subarray(firstOffset, offset) };
  }
}

/** @param range lies within the run */
export function partOf(run: AnswerRun, { start, end }: Range): AnswerRun {
  if (start === run.start && end === run.end) return run;
  const [first, last] = [2 * (start - run.start), 2 * (end - run.start)];
  const bytes = run.bytes.subarray(bytesBefore(run, first), bytesBefore(run, last));
  return { ...run, start, end, index: run.index.subarray(first, last), bytes };
}

function bytesBefore({ index }: AnswerRun, end: number): number {
  let bytes = 0;
  for (let at = 0; at < end; at += 2) bytes += Math.max(0, index[at + 1]!);
  return bytes;
}
