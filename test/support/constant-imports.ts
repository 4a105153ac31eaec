/**
 * A plugin for Vitest: what a module imports by name is read once, into constants.
 *
 * Vitest turns each use of an import into the call of a getter, which V8 cannot inline. That costs code with many small
 * functions, such as the simulator, a fifth of its time. The values are the same, since no export changes and no imports form a cycle.
 * Modules of Node.js are left out, because tests replace their functions.
 */
import type { Plugin } from 'vitest/config';

const NAMED_IMPORT = /^import \{([^}]+)\} from "(?!node:|vitest)([^"]+)";$/gm;

export const constantImports: Plugin = {
  name: 'constant-imports',
  transform(code: string, id: string) {
    if (!id.endsWith('.ts')) return null;
    // Only declarations: tests have the text of other modules in strings.
    const starts = new Set(this.parse(code).body.map(({ start }) => start));
    const changed = code.replace(NAMED_IMPORT, (whole: string, names: string, source: string, at: number) => {
      if (!starts.has(at)) return whole;
      return `import * as imported${at} from "${source}"; const {${names.replaceAll(' as ', ': ')}} = imported${at};`;
    });
    // All other lines keep their places, so the source map stays valid.
    return { code: changed, map: null };
  },
};
