/**
 * Copies of the source tree with mutants applied. The original is read once, so it can be edited during the run. All
 * copies are in one temporary directory, which is deleted at the end.
 */
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { edited, type Mutant } from './mutant.ts';

const ROOT = resolve(import.meta.dirname, '../..');
/** Not copied, because it is too large or not needed. Dependencies are linked. */
const LEFT_OUT = ['node_modules', 'dist', 'coverage', '.git'];

export class Trees {
  readonly #directory: string;
  /** The files as they were at the start. */
  readonly pristine: string;

  constructor() {
    this.#directory = mkdtempSync(join(tmpdir(), 'polaris-mutants-'));
    this.pristine = join(this.#directory, 'pristine');
    mkdirSync(this.pristine);
    for (const name of readdirSync(ROOT)) {
      if (!LEFT_OUT.includes(name)) cpSync(join(ROOT, name), join(this.pristine, name), { recursive: true });
    }
    linkModules(this.pristine);
  }

  /** Creates a copy with the mutant. @throws Error when it cannot be applied. */
  mutated({ row, edits }: Mutant): string {
    const tree = mkdtempSync(join(this.#directory, `row-${row}-`));
    cpSync(this.pristine, tree, {
      recursive: true,
      filter: (source) => !LEFT_OUT.some((name) => source === join(this.pristine, name)),
    });
    linkModules(tree);
    for (const edit of edits) {
      const path = join(tree, edit.file);
      writeFileSync(path, edited(readFileSync(path, 'utf8'), edit));
    }
    return tree;
  }

  drop(tree: string): void {
    rmSync(tree, { recursive: true, force: true });
  }

  close(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

function linkModules(tree: string): void {
  symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'), 'dir');
}
