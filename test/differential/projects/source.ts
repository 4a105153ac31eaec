/**
 * The source text of one generated module.
 *
 * A module reports through the global `seen`, since an import of a reporter would change the graph under test. It
 * records its evaluation there, and registers probes, which the Client calls. Each probe gives one field of the
 * observation. A probe calls what it has imported, so a missing export throws instead of giving `undefined`.
 */
import type { Module } from './layout.ts';

/** The first word of a field's name. */
type FieldKind =
  | 'order'
  | 'variable'
  | 'name'
  | 'instance'
  | 'binding'
  | 'dual'
  | 'call'
  | 'tsconfig'
  | 'location'
  | 'main';

export const SEEN = '(globalThis.seen ??= { order: [], probes: [] })';

export function recordEvaluation(id: string): string {
  return `${SEEN}.order.push('${id}');`;
}

export class Source {
  readonly module: Module;
  readonly imports: string[] = [];
  readonly body: string[] = [];

  constructor(module: Module) {
    this.module = module;
  }

  probe(kind: FieldKind, detail: string, expression: string): void {
    this.body.push(`${SEEN}.probes.push(['${kind} ${this.module.id} ${detail}', async () => ${expression}]);`);
  }

  /** Binds the default export, or `module.exports`. */
  importDefault(local: string, specifier: string, attributes = ''): void {
    if (this.module.syntax === 'esm') this.imports.push(`import ${local} from '${specifier}'${attributes};`);
    else this.importAll(local, specifier);
  }

  importAll(local: string, specifier: string): void {
    const { syntax, isTypeScript } = this.module;
    if (syntax === 'esm') this.imports.push(`import * as ${local} from '${specifier}';`);
    else this.imports.push(`${isTypeScript ? 'import' : 'const'} ${local} = require('${specifier}');`);
  }

  /** Binds each export to the variable `PREFIX_NAME`. */
  importNames(prefix: string, names: readonly string[], specifier: string): void {
    const isEsm = this.module.syntax === 'esm';
    const list = names.map((name) => `${name}${isEsm ? ' as' : ':'} ${prefix}_${name}`).join(', ');
    this.imports.push(
      isEsm ? `import { ${list} } from '${specifier}';` : `const { ${list} } = require('${specifier}');`,
    );
  }

  importForEffect(specifier: string): void {
    this.imports.push(this.module.syntax === 'esm' ? `import '${specifier}';` : `require('${specifier}');`);
  }
}
