/**
 * FormSearch: finds the form of an input for `--like-input`, either on demand or ahead of it, while the input is hashed.
 *
 * Invariant: warnings and errors appear when the result is requested, however early the search began.
 */
import type { ByteSource } from '../../../data/arrow/sources.ts';
import type { SourceFormat } from '../../../protocol/api/media-types.ts';
import type { TableForm } from '../../../run/model/input.ts';
import type { CliArguments } from '../../terminal/command.ts';

export class FormSearch {
  readonly #format: SourceFormat;
  readonly #args: CliArguments;
  readonly #read: () => ByteSource;
  readonly #warnings: string[] = [];
  #form: Promise<TableForm | null> | null = null;
  #isStopped = false;

  constructor(format: SourceFormat, args: CliArguments, read: () => ByteSource) {
    this.#format = format;
    this.#args = args;
    this.#read = read;
  }

  /** Begins the search in a large file, for which it may use a thread. */
  begin(): void {
    this.#form = this.#search(true);
    this.#form.catch(() => {});
  }

  /** @throws as `formOfInput` */
  async result(warn: (warning: string) => void): Promise<TableForm | null> {
    const form = await (this.#form ?? this.#search(false));
    for (const warning of this.#warnings.splice(0)) warn(warning);
    return form;
  }

  /** Ends a search whose result is not needed, which would keep the command alive. */
  stop(): void {
    this.#isStopped = true;
  }

  async #search(isLarge: boolean): Promise<TableForm | null> {
    const { formOfInput } = await import('./input-form.ts');
    return formOfInput(this.#format, this.#pieces(), this.#args, (warning) => this.#warnings.push(warning), isLarge);
  }

  async *#pieces(): ByteSource {
    for await (const piece of this.#read()) {
      if (this.#isStopped) throw new Error('the search was stopped');
      yield piece;
    }
  }
}
