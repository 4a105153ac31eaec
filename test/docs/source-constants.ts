/**
 * The constants of src/ and jobs/, read from the text of their files, since many are not exported and some are in
 * Python.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { runInNewContext } from 'node:vm';

export interface Constant {
  readonly name: string;
  readonly file: string;
  readonly isExported: boolean;
  /** The rest of the line that declares it. */
  readonly expression: string;
}

const ROOT = resolve(import.meta.dirname ?? '.', '../..');
const NAME = /(?<![\w.])[A-Z][A-Z0-9_]+\b/g;
const IN_TYPESCRIPT = /^ *(export )?(?:const|static readonly) ([A-Z][A-Z0-9_]+)(?:: [^=]+)? =(.*?);?$/gm;
const IN_PYTHON = /^()_?([A-Z][A-Z0-9_]+)(?:: [^=]+)? =([^#\n]*)/gm;

function constantsIn(file: string): Constant[] {
  const declarations = readFileSync(join(ROOT, file), 'utf8').matchAll(
    file.endsWith('.py') ? IN_PYTHON : IN_TYPESCRIPT,
  );
  return Array.from(declarations, ([, exported, name = '', expression = '']) => ({
    name,
    file,
    isExported: Boolean(exported),
    expression,
  }));
}

export const CONSTANTS: readonly Constant[] = ['src', 'jobs']
  .flatMap((top) => readdirSync(join(ROOT, top), { recursive: true, encoding: 'utf8' }).map((path) => `${top}/${path}`))
  .filter((file) => /\.(tsx?|py)$/.test(file))
  .toSorted()
  .flatMap(constantsIn);

/** A name in the expression is a constant of the same file, or else the only exported one of that name. */
export function evaluate({ name, file, expression }: Constant): unknown {
  const operands = Array.from(expression.matchAll(NAME), ([operand]) => {
    const named = CONSTANTS.filter((constant) => constant.name === operand);
    const own = named.filter((constant) => constant.file === file);
    const [found, ...others] = own.length > 0 ? own : named.filter(({ isExported }) => isExported);
    if (found === undefined || others.length > 0) throw new Error(`${file}: ${operand} in ${name} cannot be resolved`);
    return [operand, evaluate(found)];
  });
  return runInNewContext(`(${expression})`, Object.fromEntries(operands));
}
