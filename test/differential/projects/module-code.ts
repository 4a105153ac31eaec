/**
 * Generates the code of a project's own module. All modules declare the same names, which a bundler has to rename.
 */
import { posix } from 'node:path';
import type { Prng } from '../../../src/base/prng.ts';
import { hasRequire, type Import, type Layout, type Module, mayAwait, mayBeRequiredLater, pick } from './layout.ts';
import { type Package, VARIABLE } from './packages.ts';
import { recordEvaluation, SEEN, Source } from './source.ts';

export const JSON_FILE = 'data.json';

const EXPORTS = ['label', 'bump', 'count', 'token', 'Item'];

/**
 * A probe may load modules, whose probes the loop then reaches too. Errors name paths below the project.
 *
 * Under tsx on Node.js 20, a `.cts` file cannot require an ES module that has imports. Node.js throws, and goes on linking
 * that module without a sign of its end. The pause keeps the next probe from racing with it.
 */
const CLIENT = `class Client {
  async work(task) {
    const { order, probes } = ${SEEN};
    const fields = { 'order at load': [...new Set(order)] };
    for (const [field, probe] of probes) {
      fields[field] = await probe().then((value) => value ?? null, async ({ code, message }) => {
        if (code === 'ERR_VM_MODULE_LINK_FAILURE') await new Promise((resolve) => setTimeout(resolve, 1000));
        return 'throws ' + message.split('\\n')[0].replaceAll(/\\/[^\\s']*?\\/seed-\\d+\\//g, '');
      });
    }
    fields['order after work'] = [...new Set(order)];
    for (const id of order.filter((id) => /^(index|m\\d)$/.test(id))) {
      fields['instance ' + id + ' evaluations'] = order.filter((other) => other === id).length;
    }
    for await (const _ of task.points()) await task.emit([{ observation: JSON.stringify(fields) }]);
  }
}`;

export interface Dependencies {
  readonly packages: readonly Package[];
  /** The module that imports `polarisd`, if any. */
  readonly sdkUser: Module | null;
}

export function generateModule(module: Module, layout: Layout, dependencies: Dependencies, prng: Prng): string {
  const source = new Source(module);
  const steps = [
    ...layout.imports.filter(({ from }) => from === module).map((one) => () => addImport(source, one, layout, prng)),
    ...dependencies.packages.filter(() => prng.chance(0.4)).map((one) => () => one.use(source, prng)),
  ];
  while (steps.length > 0) steps.splice(prng.integer(0, steps.length), 1)[0]!();
  if (dependencies.sdkUser === module) {
    source.importNames('sdk', ['tumbling'], 'polarisd');
    source.probe('call', 'polarisd', 'sdk_tumbling(5)');
  }
  if (prng.chance(0.2)) addJsonImport(source, layout, prng);
  if (prng.chance(0.25)) addLocation(source, prng);
  if (prng.chance(0.3)) source.body.push(`${VARIABLE} = '${module.id}';`);
  if (module.isTypeScript && prng.chance(0.4)) addCompilerOptions(source, prng);
  if (hasRequire(module) && prng.chance(module.syntax === 'commonjs' ? 0.3 : 0.06)) {
    source.body.push('let isMain = false;', 'if (require.main === module) isMain = true;');
    source.probe('main', 'require.main', 'isMain');
  }
  const awaits = module.syntax === 'esm' && prng.chance(mayAwait(module, layout.imports) ? 0.2 : 0.03);
  if (awaits && !mayBeRequiredLater(module, layout.imports)) {
    source.body.push(
      'await new Promise((resolve) => setImmediate(resolve));',
      recordEvaluation(`${module.id} resumed`),
    );
  }
  source.probe('name', 'declarations', '[Item.name, label.name, new Item().copy().constructor.name]');
  const isEntry = module === layout.modules[0];
  return [
    ...source.imports,
    recordEvaluation(module.id),
    ...declarations(module, prng),
    ...source.body,
    ...(isEntry ? [CLIENT] : []),
    exportStatement(module, isEntry ? [...EXPORTS, 'Client'] : EXPORTS, prng),
    '',
  ].join('\n');
}

function declarations({ id, isTypeScript }: Module, prng: Prng): string[] {
  return [
    `let count${isTypeScript ? ': number' : ''} = 0;`,
    `const token = { id: '${id}' };`,
    `${SEEN}.${id} = token;`,
    `function label() { return '${id}'; }`,
    'function bump() { return ++count; }',
    pick(prng, [
      'class Item { copy() { return this; } }',
      'class Item { static first = new Item(); copy() { return new Item(); } }',
      'const Item = class { copy() { return new Item(); } };',
    ]),
  ];
}

function exportStatement({ syntax, isTypeScript }: Module, names: readonly string[], prng: Prng): string {
  if (syntax === 'esm') return `export { ${names.join(', ')} };`;
  if (isTypeScript) return `export = { ${names.join(', ')} };`;
  if (prng.chance(0.5)) return `module.exports = { ${names.join(', ')} };`;
  return names.map((name) => `exports.${name} = ${name};`).join('\n');
}

function relativeSpecifier(from: Module, path: string): string {
  const relative = posix.relative(posix.dirname(from.path), path);
  return relative.startsWith('.') ? relative : `./${relative}`;
}

function specifierOf({ from, to, kind }: Import, { tsconfig, libFolder }: Layout, prng: Prng): string {
  const canAlias =
    from.isTypeScript && tsconfig?.hasAlias && to.path.startsWith(`${libFolder}/`) && kind !== 'computed';
  const exact = canAlias && prng.chance(0.6) ? `@lib/${posix.basename(to.path)}` : relativeSpecifier(from, to.path);
  const mayOmitExtension = from.isTypeScript || (from.syntax === 'commonjs' && kind === 'static') || prng.chance(0.1);
  if (kind !== 'computed' && mayOmitExtension && prng.chance(0.4)) return exact.replace(/\.[jt]s$/, '');
  return from.isTypeScript && prng.chance(0.6) ? exact.replace(/ts$/, 'js') : exact;
}

function addImport(source: Source, one: Import, layout: Layout, prng: Prng): void {
  const { from, to, kind } = one;
  const specifier = specifierOf(one, layout, prng);
  if (kind === 'lazy' || kind === 'computed') {
    const template = `\`${specifier.replace(to.id, `\${${SEEN}.none ?? '${to.id}'}`)}\``;
    const computed = prng.chance(0.6) ? template : `[${JSON.stringify([...specifier])}][0].join('')`;
    const argument = kind === 'lazy' ? `'${specifier}'` : computed;
    const imported = `(await import(${argument}))${to.syntax === 'commonjs' ? '.default' : ''}`;
    const loaded = hasRequire(from) && prng.chance(0.5) ? `require(${argument})` : imported;
    source.probe('call', `${kind} ${to.id}`, `${loaded}.label()`);
    source.probe('instance', `${kind} ${to.id}`, `${loaded}.token.valueOf() === ${SEEN}.${to.id}`);
    return;
  }
  if (prng.chance(0.1)) {
    source.importForEffect(specifier);
    return;
  }
  const hasDetectableNames = to.syntax === 'esm' || !to.isTypeScript;
  const isNamed = hasDetectableNames && (kind === 'static' || from.syntax === 'esm') && prng.chance(0.6);
  if (isNamed) source.importNames(to.id, EXPORTS, specifier);
  else if (to.syntax === 'commonjs') source.importDefault(to.id, specifier);
  else source.importAll(to.id, specifier);
  const prefix = `${to.id}${isNamed ? '_' : '.'}`;
  source.probe('call', to.id, `${prefix}label()`);
  source.probe('name', to.id, `${prefix}Item.name`);
  source.probe('instance', to.id, `${prefix}token.valueOf() === ${SEEN}.${to.id}`);
  if (to.syntax === 'esm') source.probe('binding', to.id, `${prefix}bump() === ${prefix}count`);
  if (kind !== 'cyclic' || to.syntax !== 'esm') return;
  // In a cycle, a function is hoisted. A constant is not yet initialized.
  if (prng.chance(0.3)) source.body.push(`${prefix}label();`);
  if (prng.chance(0.15)) source.body.push(`${SEEN}.early = ${prefix}token;`);
}

function addJsonImport(source: Source, { libFolder }: Layout, prng: Prng): void {
  const hasAttributes = prng.chance(source.module.isTypeScript ? 0.4 : 0.95);
  const specifier = relativeSpecifier(source.module, `${libFolder}/${JSON_FILE}`);
  source.importDefault('data', specifier, hasAttributes ? " with { type: 'json' }" : '');
  source.probe('call', 'json', 'data.sizes.join()');
}

/** The probes give the path below the project, since each runner has its own copy. */
function addLocation(source: Source, prng: Prng): void {
  const { isTypeScript, syntax } = source.module;
  const ofEsm = ['import.meta.url', 'import.meta.dirname'];
  const ofCommonJs = ['__dirname', '__filename'];
  const own = syntax === 'esm' ? ofEsm : ofCommonJs;
  const expression = pick(prng, isTypeScript && syntax === 'esm' ? [...ofEsm, ...ofCommonJs] : own);
  source.probe('location', expression, `${expression}.replace(/^.*?\\/seed-\\d+\\//, '')`);
}

function addCompilerOptions(source: Source, prng: Prng): void {
  source.body.push('class Fields { declared?: number; assigned = 1; }');
  source.probe('tsconfig', 'class fields', 'Object.keys(new Fields())');
  if (prng.chance(0.4)) return;
  source.body.push(
    'const decorated: string[] = [];',
    "function mark(...args: { kind?: string }[]) { decorated.push(args[1]?.kind === undefined ? 'experimental' : 'standard'); }",
    '@mark class Entity { @mark save() { return Entity; } }',
  );
  source.probe('tsconfig', 'decorators', 'decorated');
  source.probe('name', 'decorated', '[Entity.name, new Entity().save().name]');
}
