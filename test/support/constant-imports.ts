/**
 * A plugin for Vitest: what a module imports by name is read once, into constants.
 *
 * Vitest turns each use of an import into the call of a getter, which V8 cannot inline. That costs code with many small
 * functions, such as the simulator, a fifth of its time. The values are the same, since no export changes and no
 * imports form a cycle. Modules of Node.js are left out, because tests replace their functions.
 */
import type { Plugin } from 'vitest/config';

const NAMED_IMPORT = /^import \{([^}]+)\} from "(?!node:|vitest)([^"]+)";$/gm;
/**
 * The comments and imports with which a module begins. Further down, tests have the text of other modules in strings.
 */
const HEAD = /^(?:\/\*[\s\S]*?\*\/|\/\/.*|import .*;|\s)*/;

export const constantImports: Plugin = {
  name: 'constant-imports',
  transform(code: string, id: string) {
    if (!id.endsWith('.ts')) return null;
    const headLength = HEAD.exec(code)?.[0].length ?? 0;
    const changed = code.replace(NAMED_IMPORT, (whole: string, names: string, source: string, at: number) => {
      if (at >= headLength) return whole;
      return `import * as imported${at} from "${source}"; const {${names.replaceAll(' as ', ': ')}} = imported${at};`;
    });
    // All other lines keep their places, so the source map stays valid.
    return { code: changed, map: null };
  },
};
