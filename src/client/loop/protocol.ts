/**
 * The messages between a script and the node that records its loops. polarisd/_resumable/link.py is the counterpart for Python.
 *
 * A frame is the length of its header and that of its body, as 32-bit integers, then the header in JSON, then the body. Both processes
 * are on one machine, so numbers have its byte order.
 *
 * Invariants: a script begins only rows for which it has credit · it announces a row before it begins it.
 */
import type { ErrorCode } from '../../base/errors.ts';
import type { RangeJson } from '../../protocol/api/jobs.ts';

/** The arguments of the program `polaris` that start the node. */
export const NODE_ARGUMENTS = ['run', '--node-of-loops'] as const;
export const RERUN_VARIABLE = 'POLARIS_RERUN';
export type Rerun = 'amend' | 'again';

/** What tells a call from the other calls of its script. All values but `title` are digests. */
export interface CallIdentity {
  /** The name of the function. */
  readonly title: string;
  /** The function's own text, which tells anonymous functions apart. */
  readonly text: string;
  /** The file of the function, or null if it has none. */
  readonly file: string | null;
  /** The plain values that are bound to the function. */
  readonly values: string;
  /** All code and data that the function reaches. */
  readonly code: string;
  readonly rows: string;
  /** The variables that the function reads, so that a message can name those that have changed. */
  readonly variables: { readonly [name: string]: string };
}

export interface OpenCall extends CallIdentity {
  readonly type: 'open';
  readonly call: number;
  /** The path and the arguments of the script. */
  readonly script: string;
  readonly pid: number;
  /** A `script` ends, so its finished calls are replayed after a crash. The other programs go on indefinitely. */
  readonly program: 'script' | 'server' | 'notebook';
  readonly name: string | null;
  /** This stands for the objects that the function reaches and that no digest describes. It is only valid in this process. */
  readonly objects: string;
  /** The texts of the function that may name files, as absolute paths. */
  readonly paths: readonly string[];
  /** The working directory, and each column of the rows that names files. A row without a file has an empty text. */
  readonly rowFiles: { readonly folder: string; readonly columns: readonly (readonly string[])[] };
  /** Equal calls may be told apart by their order. Otherwise the user is asked before one of them is replayed. */
  readonly trustsOrder: boolean;
  readonly total: number;
  /** Rows in progress at once. */
  readonly width: number;
  readonly delivery: 'at-least-once' | 'at-most-once';
  readonly rate: string | null;
  readonly rerun: Rerun | null;
  /** Null shows the proof only of a call that was long or continued. */
  readonly progress: boolean | null;
  readonly hasBar: boolean;
}

export interface RowReport {
  readonly type: 'rows';
  readonly call: number;
  readonly begun: readonly RangeJson[];
  readonly failed: readonly (readonly [row: number, error: string, isFinal: boolean])[];
  /** The body has so many answers. */
  readonly count: number;
  /** The function changes these variables of the script, which a replay would not do. Absent: the same as before. */
  readonly mutated?: readonly string[];
}

export interface CloseCall {
  readonly type: 'close';
  readonly call: number;
  /** No row is left to run. */
  readonly isSettled: boolean;
  /** The script has got all the answers that it wanted. */
  readonly isComplete: boolean;
  /** Done rows that ran again, because their answers were not recorded. */
  readonly repeated: number;
}

export type ScriptMessage =
  /** The body has the digests of the rows, one per line. */
  | OpenCall
  | RowReport
  | { readonly type: 'revoked'; readonly call: number; readonly range: RangeJson }
  | CloseCall
  /** The script exits. It ends well if its exit code is 0. */
  | { readonly type: 'end'; readonly isWell: boolean };

export type NodeMessage = { readonly call: number } & (
  | { readonly type: 'say' | 'progress'; readonly text: string }
  /** The call is over. The script may open it again with the user's choice. */
  | { readonly type: 'ask'; readonly text: string }
  | { readonly type: 'error'; readonly code: ErrorCode; readonly text: string }
  /** The body has so many answers of an earlier run. */
  | { readonly type: 'answers'; readonly count: number }
  /** All earlier answers were sent. */
  | { readonly type: 'started'; readonly uncertain: readonly RangeJson[] }
  /** `run` gives credit for rows, and `revoke` takes back that of the rows which were not announced. */
  | { readonly type: 'run' | 'revoke'; readonly range: RangeJson }
  | { readonly type: 'closed' }
);

/** A row with its encoded answer, which is null if it could not be recorded. */
export type Answer = readonly [row: number, bytes: Uint8Array | null];

const NO_BODY = new Uint8Array(0);
/** The length of an answer that could not be recorded. */
export const UNRECORDED = -1;

export function encodeFrame(header: ScriptMessage | NodeMessage, body: Uint8Array = NO_BODY): Buffer {
  const text = Buffer.from(JSON.stringify(header));
  return Buffer.concat([new Uint8Array(Uint32Array.of(text.length, body.length).buffer), text, body]);
}

/** A frame that is cut off ends the sequence, since its sender has died. */
export async function* readFrames<Header>(
  source: AsyncIterable<Uint8Array>,
): AsyncGenerator<readonly [header: Header, body: Uint8Array]> {
  const { ByteReader } = await import('../../data/arrow/sources.ts');
  const bytes = new ByteReader(source);
  for (let prefix = await bytes.take(8); prefix.length === 8; prefix = await bytes.take(8)) {
    const [textBytes = 0, bodyBytes = 0] = new Uint32Array(prefix.buffer, prefix.byteOffset, 2);
    const [text, body] = [await bytes.take(textBytes), await bytes.take(bodyBytes)];
    if (text.length < textBytes || body.length < bodyBytes) return;
    yield [JSON.parse(new TextDecoder().decode(text)), body];
  }
}

/** The row and the length of each answer, as 32-bit integers, and then all their bytes. */
export function encodeAnswers(answers: readonly Answer[]): Uint8Array {
  const index = new Int32Array(2 * answers.length);
  const parts: Uint8Array[] = [new Uint8Array(index.buffer)];
  for (const [at, [row, bytes]] of answers.entries()) {
    index[2 * at] = row;
    index[2 * at + 1] = bytes?.length ?? UNRECORDED;
    if (bytes !== null) parts.push(bytes);
  }
  return Buffer.concat(parts);
}

/** The answers are views of the body, which must be aligned. */
export function* decodeAnswers(body: Uint8Array, count: number): Generator<Answer> {
  if (count === 0) return;
  const index = new Int32Array(body.buffer, body.byteOffset, 2 * count);
  for (let [at, offset] = [0, index.byteLength]; at < index.length; at += 2) {
    const length = index[at + 1]!;
    yield [index[at]!, length === UNRECORDED ? null : body.subarray(offset, offset + length)];
    offset += Math.max(0, length);
  }
}
