/**
 * Tree: a temporary copy of the source, which takes one mutant at a time. The original can be edited meanwhile.
 *
 * Vitest and tsx cache each transformed module by its path and content. In a copy that is used again, they therefore
 * transform only the files that a mutant has changed.
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { type Edit, edited } from './mutant.ts';

const ROOT = resolve(import.meta.dirname, '../..');
/** Not copied, because it is too large or not needed. Dependencies are linked. */
const LEFT_OUT = ['node_modules', 'dist', 'coverage', '.git'];

export class Tree {
  readonly path = mkdtempSync(join(tmpdir(), 'polaris-mutants-'));

  constructor(original = ROOT) {
    for (const name of readdirSync(original)) {
      if (!LEFT_OUT.includes(name)) cpSync(join(original, name), join(this.path, name), { recursive: true });
    }
    symlinkSync(join(original, 'node_modules'), join(this.path, 'node_modules'), 'dir');
  }

  /**
   * Runs `check` with the edits applied. Then restores the files, and deletes any build of them.
   *
   * @throws Error when an edit cannot be applied.
   */
  async withEdits<Result>(edits: readonly Edit[], check: () => Promise<Result>): Promise<Result> {
    const originals = edits.map(({ file }) => [file, this.#read(file)] as const);
    try {
      for (const edit of edits) writeFileSync(join(this.path, edit.file), edited(this.#read(edit.file), edit));
      return await check();
    } finally {
      for (const [file, text] of originals) writeFileSync(join(this.path, file), text);
      rmSync(join(this.path, 'dist'), { recursive: true, force: true });
    }
  }

  close(): void {
    rmSync(this.path, { recursive: true, force: true });
  }

  #read(file: string): string {
    return readFileSync(join(this.path, file), 'utf8');
  }
}
