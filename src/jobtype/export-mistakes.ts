/**
 * Names the mistakes in the exports of a job type. Classes are recognized by their methods, so a misspelt one hides its class.
 *
 * Invariant: a resemblance explains an error or causes a warning, and never refuses a job type.
 */
import { nearestName } from '../base/nearest-name.ts';

export type Exports = Readonly<Record<string, unknown>>;
type Class = { readonly name: string; readonly prototype: Exports };

/** Why no export is a Client. */
export function missingClient(module: Exports): string {
  for (const type of classesIn(module)) {
    const problem = misspelling(type, ['work']) ?? misplaced(type, 'work');
    if (problem !== null) return problem;
  }
  const names = classesIn(module).map(({ name }) => name);
  const found = names.length === 0 ? '' : `; it exports only ${names.join(' and ')}`;
  return `it exports no class with a work() method: write \`export class Name { async work(task) {} }\`${found}`;
}

/** A method that was probably meant for a Master. @param calls all methods of a Master that Polaris calls */
export function misspeltMaster(module: Exports, master: Class | null, calls: readonly string[]): string | null {
  const candidates = master === null ? classesIn(module).filter((type) => !has(type, 'work')) : [master];
  return candidates.map((type) => misspelling(type, calls)).find((problem) => problem !== null) ?? null;
}

/** A class that the source of a module declares and never mentions again, so that it can have no effect. */
export function unexportedClass(source: string): string | null {
  const declared = Array.from(source.matchAll(/^class (\w+)/gm), ([, name]) => name);
  const unused = declared.find((name) => source.match(new RegExp(`\\b${name}\\b`, 'g'))?.length === 1);
  if (unused === undefined) return null;
  return `its class ${unused} is neither exported nor used: if it is the Master, write \`export class ${unused}\``;
}

/** Lists the own methods of a class, so that its author sees a misspelt one beside the one that is missing. */
export function methodsText(type: Class): string {
  const names = Object.getOwnPropertyNames(type.prototype).filter((name) => name !== 'constructor' && has(type, name));
  return `the class ${type.name} defines ${names.map((name) => `${name}()`).join(', ') || 'no method'}`;
}

function classesIn(module: Exports): readonly Class[] {
  const isClass = (value: unknown): value is Class => typeof value === 'function' && value.prototype !== undefined;
  return [...new Set(Object.values(module))].filter(isClass);
}

function has({ prototype }: Class, method: string): boolean {
  // An accessor may throw without an instance.
  const own = Object.getOwnPropertyDescriptor(prototype, method);
  return typeof (own === undefined ? prototype[method] : own.value) === 'function';
}

/** A method that nearly has one of these names. One that the class uses itself is a helper. */
function misspelling(type: Class, methods: readonly string[]): string | null {
  const missing = methods.filter((method) => !(method in type.prototype));
  for (const name of Object.getOwnPropertyNames(type.prototype)) {
    const isUsed = methods.includes(name) || String(type).includes(`.${name}`);
    const meant = isUsed || !has(type, name) ? null : nearestName(name, missing);
    if (meant !== null)
      return `its class ${type.name} has ${name}(), which Polaris never calls: did you mean ${meant}()?`;
  }
  return null;
}

/** A method that was written as a static one, or as a field with a function, which the compiler may have marked as pure. */
function misplaced(type: Class, method: string): string | null {
  const asField = new RegExp(`(?<![.\\w])${method} *= *(?:async\\b|function\\b|\\(|/\\* @__PURE__)`);
  if (has(type, method) || !(method in type || asField.test(String(type)))) return null;
  return `its class ${type.name} has ${method} as a static member or a field: write it as a method, \`async ${method}(…) {}\``;
}
