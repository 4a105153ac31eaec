/**
 * VolatileUse: finds out whether rows depend on a value that differs at the next start, such as the id of a Slurm job
 * or its scratch folder. They do if an answer contains the value, or if they write to a path with the id.
 * scratch-files.ts finds what they leave in a scratch folder.
 *
 * Polaris does not see who writes a file. So any entry near the function's paths counts if its name has the id.
 */
import { dirname } from 'node:path';
import { serialize } from 'node:v8';
import { JOB_IDS } from '../../base/system/assigned-variables.ts';
import { statsAt } from '../../base/system/file-version.ts';
import { entriesOf, SCHEDULER_LOG, SEARCHING_SHARE } from './folder-search.ts';

/** Search depth for an id, enough for `results/model/ID`. */
const ID_DEPTH = 3;

export class VolatileUse {
  readonly names = new Set<string>();
  readonly #forms: (readonly [name: string, bytes: Buffer])[];
  readonly #ids: readonly (readonly [name: string, value: string])[];
  readonly #paths: readonly string[];
  #searchAt = 0;

  /**
   * @param values are searched in answers, and the ids among them in paths
   * @param paths the absolute paths that the function may name
   */
  constructor(values: ReadonlyMap<string, readonly string[]>, paths: readonly string[]) {
    this.#forms = [...values].flatMap(([name, texts]) => texts.flatMap(formsOf).map((form) => [name, form] as const));
    this.#ids = [...values].flatMap(([name, [id]]) => (id && JOB_IDS.includes(name) ? [[name, id] as const] : []));
    this.#paths = paths;
  }

  searchAnswers(bytes: Uint8Array): void {
    for (const [name, form] of this.#forms) {
      if (!this.names.has(name) && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(form))
        this.names.add(name);
    }
  }

  /** @param isLast forces the search, whatever it costs */
  searchFiles(isLast: boolean): void {
    const began = performance.now();
    if (began < this.#searchAt && !isLast) return;
    for (const [name, value] of this.#ids) if (!this.names.has(name) && this.#isWritten(value)) this.names.add(name);
    this.#searchAt = performance.now() + (performance.now() - began) / SEARCHING_SHARE;
  }

  #isWritten(value: string): boolean {
    const hasId = (path: string): boolean => path.includes(value) && !SCHEDULER_LOG.test(path);
    if (this.#paths.some((path) => hasId(path) && statsAt(path) !== null)) return true;
    // The end of a template, such as `/part.csv`, looks like a file in the root.
    const tops = [process.cwd(), ...this.#paths.map((path) => (statsAt(path)?.isDirectory() ? path : dirname(path)))];
    return entriesOf(new Set(tops.filter((top) => top !== dirname(top))), ID_DEPTH).some(hasId);
  }
}

/** Returns the bytes that the value may have in JSON, Arrow, a pickle, or the output of `marshal` or `v8.serialize`. */
function formsOf(value: string): Buffer[] {
  const texts = [Buffer.from(value), Buffer.from(value, 'utf16le')];
  if (!/^\d{1,9}$/.test(value)) return texts;
  const number = Number(value);
  const int32 = Buffer.from(Int32Array.of(number).buffer);
  // A pickle has shorter forms of small integers, after the opcodes K and M.
  const pickled = number < 256 ? Buffer.of(0x4b, number) : Buffer.of(0x4d, number, number >> 8);
  const serialized = serialize(number | 0).subarray(2);
  return [
    ...texts,
    int32,
    Buffer.from(Float64Array.of(number).buffer),
    serialized,
    ...(number < 65_536 ? [pickled] : []),
  ];
}
