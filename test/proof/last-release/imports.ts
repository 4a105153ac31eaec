/**
 * The imports of the release's files. The release is formatted and never changes, so a pattern finds them all.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** The source of each entry of the release's `exports`. */
export const ENTRIES = {
  polarisd: 'src/index.ts',
  'polarisd/sinks': 'src/jobtype/sinks/index.ts',
  'polarisd/testing': 'src/client/testing/index.ts',
} as const;

const RELATIVE_IMPORT = /^(?:import|export) \{([^}]+)\} from '(\.[^']+\.ts)';$/gm;

export interface Import {
  readonly statement: string;
  /** The imported module, relative to the root of the release. */
  readonly path: string;
  /** The imported values as they are written, such as `run as polaris`. Types are left out. */
  readonly names: readonly string[];
}

export function importsOf(root: string, file: string): readonly Import[] {
  const matches = readFileSync(join(root, file), 'utf8').matchAll(RELATIVE_IMPORT);
  return Array.from(matches, ([statement, list = '', source = '']) => {
    const names = list.split(',').map((name) => name.trim());
    return {
      statement,
      path: join(dirname(file), source),
      names: names.filter((name) => name !== '' && !name.startsWith('type ')),
    };
  });
}

/** The TypeScript files of the release's tests and their helpers. */
export function testSources(root: string): readonly string[] {
  const names = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith('.ts')).map((name) => join('test', name));
}
