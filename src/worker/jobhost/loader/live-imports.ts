/**
 * Keeps the imports of a compiled ES module live if they lead to a source that runs as CommonJS. The ES module around
 * such a source can only copy its exports (import-hooks.ts). So each imported name becomes a property of the exports
 * themselves.
 */
import { parse } from 'es-module-lexer/js';
import { loadCompiler } from '../../../jobtype/code/compiler.ts';
import { ALL_EXPORTS } from './snapshot.ts';

/**
 * Returns the code unchanged if it exports such a name again.
 *
 * @param code as the compiler prints it, with an inline source map
 */
export async function withLiveImports(code: string, isConverted: (specifier: string) => boolean): Promise<string> {
  const define: Record<string, string> = {};
  let text = code;
  for (const [at, { n: specifier = '', d: kind, ss: start, s: from }] of [...parse(code)[0].entries()].reverse()) {
    const head = code.slice(start, from - 1);
    if (kind !== STATEMENT || !head.startsWith('import') || !head.endsWith(' from ') || !isConverted(specifier))
      continue;
    const all = `${ALL_EXPORTS}${at}`;
    const [unnamed = '', named = ''] = head.slice('import'.length, -' from '.length).split(/[{}]/);
    for (const [name, local = name] of namesIn(named)) define[local] = `${all}.${name}`;
    for (const [name, local] of namesIn(unnamed)) define[local ?? name] = name === '*' ? all : `${all}.default`;
    const lineEnds = '\n'.repeat(head.split('\n').length - 1);
    text = `${text.slice(0, start)}import { ${ALL_EXPORTS} as ${all} }${lineEnds} from ${text.slice(from - 1)}`;
  }
  const { transform } = await loadCompiler();
  const options = { define, sourcemap: 'inline', sourcesContent: false, logLevel: 'silent' } as const;
  return (await transform(text, options).catch(() => ({ code }))).code;
}

/** The value of the lexer's field `d` for an `import` or `export` statement. */
const STATEMENT = -1;

/** Splits `a, b as c` into `[a]` and `[b, c]`. */
function namesIn(list: string): [name: string, local?: string][] {
  const items = list.split(',').map((item) => item.trim());
  return items.filter(Boolean).map((item) => item.split(' as ') as [string, string?]);
}
