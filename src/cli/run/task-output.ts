/**
 * What the tasks of a run print besides their result, such as the stderr of its programs, copied to stderr as it comes.
 */
import { type OutputLineJson, outputText } from '../../protocol/api/output-lines.ts';
import type { CliClient, Output } from '../terminal/io.ts';
import type { RepeatFilter } from './repeat-filter.ts';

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
  readonly #filter: RepeatFilter;
  /** The lines that a task has written at once, such as a stack trace. They are held for one turn of the event loop. */
  readonly #message: OutputLineJson[] = [];
  #newestMs = 0;

  /** @param sinceMs epoch ms before which lines belong to earlier calls */
  constructor(client: Pick<CliClient, 'logs'>, id: string, stderr: Output, sinceMs: number, filter: RepeatFilter) {
    this.#filter = filter;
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
        if (!this.#continuesMessage(line)) this.#flush();
        if (line.stream === 'notice' && follow) this.#stderr.write(`${outputText(line)}\n`);
        else if (line.stream !== 'notice' && this.#isNew(line, read)) this.#hold(line);
      }
    } catch {
      // The run goes on without them, and `job logs` has them.
    }
    this.#flush();
  }

  #continuesMessage({ worker, time, stream }: OutputLineJson): boolean {
    const [first] = this.#message;
    return first?.worker === worker && first.time === time && first.stream === stream;
  }

  #hold(line: OutputLineJson): void {
    if (this.#message.length === 0) setImmediate(() => this.#flush());
    this.#message.push(line);
  }

  #flush(): void {
    if (this.#message.length === 0) return;
    for (const line of this.#filter.pass(this.#message.splice(0))) this.#stderr.write(`${line}\n`);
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
