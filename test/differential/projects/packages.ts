/**
 * The packages that a generated project may have, and how its modules use them.
 */
import type { Prng } from '../../../src/base/prng.ts';
import { hasRequire } from './layout.ts';
import { recordEvaluation, type Source } from './source.ts';

export interface Package {
  readonly name: string;
  /** A workspace package is TypeScript in the folder `packages`, and node_modules has a link to it. */
  readonly isWorkspace?: true;
  readonly manifest: object;
  readonly files: Readonly<Record<string, readonly string[]>>;
  use(source: Source, prng: Prng): void;
}

/** Modules of the project set this variable, and the package `settings` reads it while it loads. */
export const VARIABLE = 'process.env.PROJECT_SETTING';

export const PACKAGES: readonly Package[] = [
  {
    name: 'settings',
    manifest: {},
    files: {
      'index.js': [
        recordEvaluation('settings'),
        `const value = ${VARIABLE} ?? 'unset';`,
        'exports.read = () => value;',
      ],
    },
    use(source) {
      source.importNames('settings', ['read'], 'settings');
      source.probe('variable', 'settings', 'settings_read()');
    },
  },
  {
    name: 'undetectable',
    manifest: {},
    files: {
      'index.js': [
        recordEvaluation('undetectable'),
        "for (const name of ['greet']) module.exports[name] = () => name;",
      ],
    },
    use(source, prng) {
      // Node.js rejects a named import, which tsx accepts in a file that it runs as CommonJS.
      const { isTypeScript, syntax } = source.module;
      const hasNames = isTypeScript || syntax === 'commonjs';
      if (prng.chance(hasRequire(source.module) ? 0.2 : 0.03) && hasNames) {
        source.importNames('undetectable', ['greet'], 'undetectable');
        source.probe('call', 'undetectable by name', 'undetectable_greet()');
      } else {
        if (prng.chance(0.7) || !hasNames) source.importDefault('undetectable', 'undetectable');
        else source.importAll('undetectable', 'undetectable');
        source.probe('call', 'undetectable', 'undetectable.greet()');
      }
    },
  },
  {
    name: 'compiled',
    manifest: {},
    files: {
      'index.js': [
        "Object.defineProperty(exports, '__esModule', { value: true });",
        recordEvaluation('compiled'),
        "exports.default = function compiled() { return 'default'; };",
        "exports.named = () => 'named';",
      ],
    },
    use(source) {
      source.importDefault('compiled', 'compiled');
      source.importNames('compiled', ['named'], 'compiled');
      if (source.module.isTypeScript) source.probe('call', 'compiled()', 'compiled()');
      source.probe('call', 'compiled.default()', 'compiled.default()');
      source.probe('call', 'compiled.named()', 'compiled.named()');
      source.probe('call', 'compiled by name', 'compiled_named()');
      source.probe('call', 'compiled spread', 'Object.keys({ ...compiled })');
    },
  },
  {
    name: 'esm-only',
    manifest: { type: 'module', exports: './index.js' },
    files: { 'index.js': [recordEvaluation('esm-only'), "export default () => 'default';"] },
    use(source) {
      source.importDefault('esmOnly', 'esm-only');
      source.probe('call', 'esm-only', source.module.syntax === 'esm' ? 'esmOnly()' : 'esmOnly.default()');
    },
  },
  {
    name: 'dual',
    manifest: { exports: { import: './index.mjs', require: './index.cjs' } },
    files: {
      'index.mjs': [recordEvaluation('dual'), "export const build = () => 'esm';"],
      'index.cjs': [recordEvaluation('dual'), "exports.build = () => 'commonjs';"],
    },
    use(source) {
      source.importNames('dual', ['build'], 'dual');
      source.probe(source.module.syntax === 'esm' ? 'dual' : 'call', 'build', 'dual_build()');
    },
  },
  {
    name: 'synced',
    manifest: { exports: { 'module-sync': './index.mjs', default: './index.cjs' } },
    files: {
      'index.mjs': [recordEvaluation('synced'), 'let count = 0;', "export const next = () => 'esm ' + ++count;"],
      'index.cjs': [recordEvaluation('synced'), 'let count = 0;', "exports.next = () => 'commonjs ' + ++count;"],
    },
    use(source) {
      source.importNames('synced', ['next'], 'synced');
      source.probe('instance', 'synced', 'synced_next()');
    },
  },
  {
    name: 'workspace',
    isWorkspace: true,
    manifest: { type: 'module', exports: './index.ts' },
    files: {
      'index.ts': [recordEvaluation('workspace'), 'export class Item { static kind: string = "workspace"; }'],
    },
    use(source) {
      source.importNames('workspace', ['Item'], 'workspace');
      source.probe('call', 'workspace', 'new workspace_Item().constructor.kind');
      source.probe('name', 'workspace', 'workspace_Item.name');
    },
  },
];
