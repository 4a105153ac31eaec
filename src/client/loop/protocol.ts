/**
 * The messages between a script and the node that records its loops. polarisd/_resumable/link.py is the counterpart for
 * Python.
 *
 * A frame is the length of its header and that of its body, as 32-bit integers, then the header in JSON, then the body.
 * Both processes are on one machine, so numbers have its byte order.
 *
 * Rows are numbered in the order in which the script has pulled them. An eager call names all its rows when it opens. A
 * lazy call, which has the option `buffersize`, names them in its reports.
 *
 * Invariants:
 * - A script begins a row only after the node has matched it.
 * - A script announces a row before it begins it.
 * - While the files of a replayed answer are unchecked, the script neither gets that answer nor begins a row.
 */
import type { ErrorCode } from '../../base/errors.ts';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import type { Normalized } from './normalized.ts';

/** The arguments of the program `polaris` that start the node. */
export const NODE_ARGUMENTS = ['run', '--node-of-loops'] as const;
export const RERUN_VARIABLE = 'POLARIS_RERUN';
/** A run notes the versions of this many files. A lazy call reports the files of as many rows. */
export const NOTED_FILES_MAX = 200_000;
export type Rerun = 'amend' | 'again';

/** Distinguishes a call from the other calls of its script. All values but `title` are digests. */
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
  /** The rows of an eager call. It is empty for a lazy one. */
  readonly rows: string;
  /** The variables that the function reads, so that a message can name those that have changed. */
  readonly variables: { readonly [name: string]: string };
}

export interface OpenCall extends CallIdentity {
  readonly type: 'open';
  readonly call: number;
  /** The path and the arguments of the script. */
  readonly script: string;
  /** Whether a user is present to answer a prompt. */
  readonly canAsk: boolean;
  /**
   * The values of environment variables, as `$NAME`, and of the fields of clients. The node stores only digests of
   * them.
   */
  readonly settings: { readonly [name: string]: unknown };
  /** The generators of random numbers, as `NAME#STATE`. A seeded one has the same state in each run. */
  readonly generators?: readonly string[];
  /** The `variables` that are modules or functions of Node.js. */
  readonly builtins?: readonly string[];
  /** Absent if the script could not inspect its function. */
  readonly normalized?: Normalized;
  /**
   * The digests of the function's variables or of their fields, read or not, so that a message can name those that
   * differ. Like `keyModes` and `unreadPaths`, it is absent if the script could not inspect its function.
   */
  readonly fields?: { readonly [name: string]: string };
  /** The modes of keys that the settings and credentials do not show, by the variable that holds the key. */
  readonly keyModes?: { readonly [name: string]: string };
  /** The open files that the function may write to. */
  readonly outputs?: readonly Output[];
  readonly pid: number;
  /** A `script` ends, so its finished calls are replayed after a crash. The other programs go on indefinitely. */
  readonly program: 'script' | 'server' | 'notebook';
  readonly name: string | null;
  /** Identifies the objects that the function reaches and that have no digest. Valid only within this process. */
  readonly objects: string;
  /** The strings in the function that may name files, as absolute paths. */
  readonly paths: readonly string[];
  /** The `paths` that are only in fields which the function never reads. */
  readonly unreadPaths?: readonly string[];
  readonly rowFiles: readonly RowFile[];
  /** The rows that contain any of the `words` of the node's `ask` message. */
  readonly mentions?: readonly Mention[];
  /** Whether the function reads the command line itself. Only `amend` and at-most-once calls need to say so. */
  readonly readsArguments?: boolean;
  /** Equal calls may be told apart by their order. Otherwise the user is asked before one of them is replayed. */
  readonly trustsOrder: boolean;
  /** Null for a lazy call. */
  readonly total: number | null;
  /** Rows in progress at once. */
  readonly width: number;
  readonly delivery: 'at-least-once' | 'at-most-once';
  readonly rate: string | null;
  readonly rerun: Rerun | null;
  /** Whether to show progress. With null, the final summary appears only for a long or resumed call. */
  readonly progress: boolean | null;
  readonly hasBar: boolean;
}

/** An absolute path that a row may name. */
export type RowFile = readonly [row: number, path: string];

export type Output = readonly [variable: string, absolutePath: string];

/** A row has this word as a text or a number. */
export type Mention = readonly [row: number, word: string];

export interface RowReport {
  readonly type: 'rows';
  readonly call: number;
  /** The number of rows that a lazy call has pulled so far. */
  readonly pulled: number;
  /** The digests of a lazy call's new rows, one per line. The line `r5:100` stands for the 100 integers from 5 on. */
  readonly lines: string;
  readonly rowFiles: readonly RowFile[];
  /** The paths that replayed answers may name. If there are any, the node replies with `checked` or an error. */
  readonly answerFiles?: readonly RowFile[];
  /** The digests of the classes that no earlier row of a lazy call had. */
  readonly classes: OpenCall['settings'];
  /** Any row below this number may begin, unless it was replayed. */
  readonly announced: number;
  /** The body has the answers of these rows. */
  readonly answered: readonly RangeJson[];
  readonly failed: readonly (readonly [row: number, error: string, isFinal: boolean])[];
  /** These rows were in progress when a process of the pool died. */
  readonly died?: readonly RangeJson[];
  /** The `generators` of the call that have advanced. */
  readonly drawn?: readonly string[];
  /** The function changes these variables of the script, which a replay would not do. */
  readonly mutated: readonly string[];
}

export interface CloseCall {
  readonly type: 'close';
  readonly call: number;
  /** The script has got all the answers that it wanted. */
  readonly isComplete: boolean;
  /** The call has ended before the end of its input, because the mapper has returned `mapStop`. */
  readonly isCutShort?: boolean;
  /** The function was not called for these rows, and never will be. With at-most-once, their claims are released. */
  readonly unstarted?: readonly RangeJson[];
}

/**
 * The rows that the script may begin. The first permit of a call follows the replay of all rows that the call has
 * named.
 */
export interface Permit {
  /** The rows below this number were replayed, or have no recorded answer. */
  readonly matched: number;
  /** No further row will be replayed, so the script can go on if the node is lost. */
  readonly isReplayOver: boolean;
  /** With at-most-once, the announcement of the rows below this number is durable. */
  readonly claimed: number;
  /** The time between the starts of two rows. Null while the job is paused. */
  readonly gapMs: number | null;
}

export type ScriptMessage =
  /** The body has the digests of the rows, one per line. A lazy call has its first rows there, or none. */
  | OpenCall
  | RowReport
  | CloseCall
  /** The script is exiting. `isWell` is true if its exit code is 0. */
  | { readonly type: 'end'; readonly isWell: boolean };

export type NodeMessage = { readonly call: number } & (
  | { readonly type: 'say' | 'progress'; readonly text: string }
  /**
   * The node closes the call and prompts the user. The script may reopen it with the user's choice. If there are
   * `words`, the script first reopens the call with their `mentions`, which may make the prompt unnecessary.
   */
  | { readonly type: 'ask'; readonly text: string; readonly words: readonly string[] }
  /** `mayGoOn` allows the script to continue without recording, since no earlier answer is at stake. */
  | { readonly type: 'error'; readonly code: ErrorCode; readonly text: string; readonly mayGoOn?: boolean }
  /** The body has what earlier runs have recorded for these rows, which ascend. */
  | { readonly type: 'replay'; readonly rows: readonly RangeJson[] }
  | ({ readonly type: 'permit' } & Permit)
  | { readonly type: 'checked' | 'closed' }
);

const NO_BODY = new Uint8Array(0);
/** Sentinel length for an answer that could not be recorded. */
export const UNRECORDED = -1;
/** Sentinel length for an at-most-once row that may have run. `UNCERTAIN - n` means the row's process died n times. */
export const UNCERTAIN = -2;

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

/** The answers of a frame. Its body has their lengths, as 32-bit integers, and then all their bytes. */
export class AnswerBatch {
  readonly rows: [start: number, end: number][] = [];
  byteLength = 0;
  readonly #lengths: number[] = [];
  readonly #parts: Uint8Array[] = [];

  /** @param answer its bytes, or a negative length */
  add(row: number, answer: Uint8Array | number): void {
    const last = this.rows.at(-1);
    if (last?.[1] === row) last[1]++;
    else this.rows.push([row, row + 1]);
    const length = typeof answer === 'number' ? answer : answer.length;
    if (typeof answer !== 'number') this.#parts.push(answer);
    this.#lengths.push(length);
    this.byteLength += 4 + Math.max(0, length);
  }

  encode(): Uint8Array {
    return Buffer.concat([new Uint8Array(new Int32Array(this.#lengths).buffer), ...this.#parts]);
  }
}

/** Calls `use` with the position of each answer in an encoded `AnswerBatch`. */
export function forEachAnswer(
  rows: readonly RangeJson[],
  body: Uint8Array,
  use: (row: number, offset: number, length: number) => void,
): void {
  let offset = rows.reduce((sum, [start, end]) => sum + 4 * (end - start), 0);
  const lengths = new Int32Array(new Uint8Array(body.subarray(0, offset)).buffer);
  let at = 0;
  for (const row of rowsOf(rows)) {
    const length = lengths[at++]!;
    use(row, offset, length);
    offset += Math.max(0, length);
  }
}

export function* rowsOf(ranges: readonly RangeJson[]): Generator<number> {
  for (const [start, end] of ranges) for (let row = start; row < end; row++) yield row;
}
