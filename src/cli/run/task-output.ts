/**
 * What the tasks of a run print besides their result, such as the stderr of its programs, copied to stderr as it comes.
 */
import { type OutputLineJson, outputText, printable } from '../../protocol/api/output-lines.ts';
import type { CliClient, Output } from '../terminal/io.ts';

/** Lines of several nodes arrive in about the order of time, so the last read begins this much before the newest line. */
const OVERLAP_MS = 5_000;

/** The last line of one worker. */
interface Reached {
  readonly time: string;
  /** Lines with this time. */
  readonly count: number;
}

export class TaskOutput {
  readonly #client: Pick<CliClient, 'logs'>;
  readonly #id: string;
  readonly #stderr: Output;
  readonly #ended = new AbortController();
  readonly #shown = new Map<string, Reached>();
  readonly #following: Promise<void>;
  readonly #sinceMs: number;
  #newestMs = 0;

  /** @param sinceMs epoch ms before which lines belong to earlier calls */
  constructor(client: Pick<CliClient, 'logs'>, id: string, stderr: Output, sinceMs: number) {
    this.#client = client;
    this.#id = id;
    this.#stderr = stderr;
    this.#sinceMs = sinceMs;
    this.#following = this.#copy(true, this.#ended.signal);
  }

  /** A follow notices the end of its job only after a second, so the last lines are read with a request of their own. */
  async finish(signal: AbortSignal): Promise<void> {
    this.#ended.abort();
    await this.#following;
    await this.#copy(false, signal);
  }

  async #copy(follow: boolean, signal: AbortSignal): Promise<void> {
    const since = new Date(Math.max(this.#sinceMs, this.#newestMs - OVERLAP_MS)).toISOString();
    const read = new Map<string, Reached>();
    try {
      for await (const line of this.#client.logs(this.#id, { follow, since, signal })) {
        if (line.stream === 'notice' && follow) this.#stderr.write(`${outputText(line)}\n`);
        else if (line.stream !== 'notice' && this.#isNew(line, read)) this.#stderr.write(`${printable(line.text)}\n`);
      }
    } catch {
      // The run goes on without them, and `job logs` has them.
    }
  }

  #isNew({ worker, time }: OutputLineJson, read: Map<string, Reached>): boolean {
    const before = read.get(worker);
    const here = { time, count: before?.time === time ? before.count + 1 : 1 };
    read.set(worker, here);
    const last = this.#shown.get(worker);
    if (last !== undefined && (time < last.time || (time === last.time && here.count <= last.count))) return false;
    this.#shown.set(worker, here);
    this.#newestMs = Math.max(this.#newestMs, Date.parse(time));
    return true;
  }
}
