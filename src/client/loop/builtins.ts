/**
 * Finds the variables of a mapper that are modules or functions of Node.js. Their digests have their source, which
 * changes with the version of Node.js, and that is no edit of the user's code.
 */
import { builtinModules } from 'node:module';
import { fieldsOf } from './digests.ts';
import type { Reach } from './reach.ts';

/** @param source the calling file. Only the modules that it names are searched, since the others may not be loaded. */
export function builtinVariables({ variables }: Reach, source: string): string[] {
  const named = Array.from(source.matchAll(/(?:from |require\()['"](?:node:)?([\w/]+)['"]/g), ([, name]) => name!);
  const modules = named.flatMap((name) => (builtinModules.includes(name) ? [process.getBuiltinModule(name)!] : []));
  const functions = modules.flatMap(fieldsOf).filter((value) => typeof value === 'function');
  const builtins = new Set<unknown>([...modules, ...functions]);
  // `import * as fs` gives a namespace, whose default export is the module.
  const isNamespace = (value: unknown): boolean =>
    Object.prototype.toString.call(value) === '[object Module]' && builtins.has(Reflect.get(value!, 'default'));
  return [...variables].flatMap(([name, { value }]) => (builtins.has(value) || isNamespace(value) ? name : []));
}
