/**
 * A job type that runs in place: the code of a local run. Its threads import it from the user's folder, like an
 * installed type. So its archive has only a list of its files, which gives the code its version and fingerprint.
 *
 * Invariant: paths are relative to the type's folder, so a project may be moved with its runs.
 */
import { extname } from 'node:path';
import type { Loader } from 'esbuild';
import { orNull } from '../../base/failures/or-null.ts';
import { loadCompiler } from './compiler.ts';
import { digestOf } from './fingerprint.ts';

/** The entry of such an archive. */
export const TYPE_LIST = 'polaris-in-place.json';

/** `manifest` is a package.json of the user, `package` that of an installed package, and `data` any other file. */
export type FileRole = 'module' | 'manifest' | 'package' | 'data';

export interface ListedSource {
  readonly path: string;
  readonly role: FileRole;
  readonly digest: string;
  /** The result of `syntaxDigest`. */
  readonly syntax: string;
}

export interface TypeList {
  readonly entry: string;
  /** Null for a type without TypeScript. */
  readonly tsx: { readonly tsconfig: string | null } | null;
  /** As in a `Snapshot`. */
  readonly requiredModules: readonly string[];
  /** The folder that has all modules. Errors name a module relative to it. */
  readonly sourceDir: string;
  /** The files and folders that the modules name by a literal path. */
  readonly named: readonly string[];
  /** The scripts among them, such as the file of a worker thread. */
  readonly scripts: readonly string[];
  readonly files: readonly ListedSource[];
}

const FIELDS_OF = { manifest: ['type', 'main', 'exports', 'imports'], package: ['version'] } as const;

const WITHOUT_COMMENTS = {
  minifyWhitespace: true,
  legalComments: 'none',
  logLevel: 'silent',
  // The user's tsconfig.json may keep unused imports, and allow decorators of parameters.
  tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true, experimentalDecorators: true } },
} as const;

/** Returns a digest of the parts of a file that can change an answer. If it cannot be parsed, each byte counts. */
export async function syntaxDigest(path: string, role: FileRole, content: Buffer): Promise<string> {
  if (role === 'data') return digestOf(content);
  if (role === 'module') {
    const loader = extname(path).replace(/^\.[cm]?/, '') as Loader;
    const { transform } = await loadCompiler();
    const compiled = await transform(content, { ...WITHOUT_COMMENTS, loader }).catch(() => null);
    return digestOf(compiled?.code ?? content);
  }
  const fields = orNull(() => JSON.parse(content.toString()));
  return digestOf(fields === null ? content : JSON.stringify(FIELDS_OF[role].map((name) => fields[name])));
}
