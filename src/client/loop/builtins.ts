/**
 * Finds the variables of a mapper that are modules or functions of Node.js. Their digests have their source, which
 * changes with the version of Node.js, and that is no edit of the user's code.
 */
import { builtinModules } from 'node:module';
import { fieldsOf } from './digests.ts';
import type { Reach } from './reach.ts';

/** Captures the names that an import binds, and its module. */
const IMPORT = /(?:import|const) ([\w$\s,{}*:]{1,1000}?)\s*(?:from |= require\()['"](?:node:)?([\w/]+)['"]/g;

/**
 * Only imported names count, since another variable may hold one function of Node.js now, and another one next time.
 * @param source the calling file
 */
export function builtinVariables({ variables }: Reach, source: string): string[] {
  const imports = [...source.matchAll(IMPORT)].filter(([, , name]) => builtinModules.includes(name!));
  const imported = new Set(imports.flatMap(([, names]) => names!.split(/[^\w$]+/)));
  const modules = imports.map(([, , name]) => process.getBuiltinModule(name!)!);
  const functions = modules.flatMap(fieldsOf).filter((value) => typeof value === 'function');
  const builtins = new Set<unknown>([...modules, ...functions]);
  // `import * as fs` gives a namespace, whose default export is the module.
  const isNamespace = (value: unknown): boolean =>
    Object.prototype.toString.call(value) === '[object Module]' && builtins.has(Reflect.get(value!, 'default'));
  return [...variables].flatMap(([name, { value }]) =>
    imported.has(name) && (builtins.has(value) || isNamespace(value)) ? name : [],
  );
}
