/**
 * Lists and describes a job type that runs in place (jobtype/code/type-list.ts), as a node opens an installed type.
 */
import { existsSync, mkdtempSync, readFileSync, realpathSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { withCompiler } from '../../jobtype/code/compiler.ts';
import { digestOf } from '../../jobtype/code/fingerprint.ts';
import { badCode } from '../../jobtype/code/manifest.ts';
import { type FileRole, syntaxDigest, TYPE_LIST, type TypeList } from '../../jobtype/code/type-list.ts';
import { removeFolder } from '../../worker/jobhost/node/code-files.ts';
import { loadProblem, typeWarning } from '../../worker/jobhost/node/load-problem.ts';
import { type OpenedType, TypeOpener } from '../../worker/jobhost/node/type-opener.ts';
import type { Bundled } from './bundle.ts';
import { SCRIPT_ARGUMENT, SCRIPT_FILE } from './code-source.ts';
import { namedFiles } from './module-places.ts';
import { Packages } from './packages.ts';
import { commonFolder, findUpward } from './paths.ts';
import type { TypeDescription } from './type-description.ts';

/** @param entry its index.ts or index.js, in a real folder @throws PolarisError BAD_CODE with file and line */
export function listInPlace(entry: string, cwd?: string): Promise<Bundled & TypeDescription> {
  return withCompiler(async () => {
    const origin = dirname(entry);
    const opened = await open(entry, cwd);
    const list = await listOf(opened, origin);
    const text = JSON.stringify(list);
    const ofSyntax = { ...list, files: list.files.map(({ path, syntax }) => [path, syntax]) };
    const { warning: _, ...description } = opened.description;
    const warning = await typeWarning(origin, entry, opened.description);
    return {
      files: [{ path: TYPE_LIST, content: Buffer.from(text), executable: false }],
      syntax: { [digestOf(text)]: digestOf(JSON.stringify(ofSyntax)) },
      description,
      warnings: warning === null ? [] : [warning],
    };
  });
}

async function open(entry: string, cwd: string | undefined): Promise<OpenedType> {
  const compiledDir = realpathSync(mkdtempSync(join(tmpdir(), 'polaris-code-')));
  const folder = { name: 'type', path: dirname(entry), entry, hasUnusedSource: false };
  try {
    return await new TypeOpener(folder, { compiledDir, cwd }).open();
  } catch (thrown) {
    throw badCode(await loadProblem(folder.path, entry, thrown), thrown);
  } finally {
    await removeFolder(compiledDir);
  }
}

async function listOf({ module, snapshot, imported, ofPackages }: OpenedType, origin: string): Promise<TypeList> {
  // JSON with a computed path may be data, which the type rewrites.
  const code = imported.filter(({ path, isComputed }) => !isComputed || !path.endsWith('.json'));
  const contents = new Map([module, ...code.map(({ path }) => path)].map((path) => [path, readFileSync(path)]));
  const scripts = [...contents].filter(([path]) => SCRIPT_FILE.test(path));
  const named = scripts.flatMap(([path, content]) => namedFiles(path, content.toString(), () => true));
  const tsconfig = snapshot?.tsx?.tsconfig ?? null;
  const readsManifest = scripts.some(([, content]) => content.includes('package.json'));
  // Of two roles for a file, the later one counts.
  const roles = new Map<string, FileRole>([
    ...packageManifests([module, ...ofPackages]).map((path) => [path, 'package'] as const),
    ...nearestManifests(contents.keys()).map((path) => [path, readsManifest ? 'data' : 'manifest'] as const),
    ...(tsconfig === null ? [] : [[tsconfig, 'data'] as const]),
    ...[...contents.keys()].map((path) => [path, SCRIPT_FILE.test(path) ? 'module' : 'data'] as const),
  ]);
  const files = [...roles].map(async ([path, role]) => {
    const content = contents.get(path) ?? readFileSync(path);
    const syntax = await syntaxDigest(path, role, content);
    return { path: relative(origin, path), role, digest: digestOf(content), syntax };
  });
  const fromOrigin = (paths: readonly string[]) => [...new Set(paths.map((path) => relative(origin, path)))].sort();
  const namedPaths = fromOrigin(named.map(({ path }) => path));
  return {
    entry: relative(origin, module),
    tsx: snapshot?.tsx ? { tsconfig: tsconfig && relative(origin, tsconfig) } : null,
    requiredModules: fromOrigin(snapshot?.requiredModules ?? []),
    sourceDir: relative(origin, commonFolder(origin, contents.keys())),
    named: namedPaths,
    scripts: namedPaths.filter((path) => SCRIPT_ARGUMENT.test(path)),
    files: (await Promise.all(files)).sort((left, right) => (left.path < right.path ? -1 : 1)),
  };
}

/** The package.json of the installed packages that have these files, and of their dependencies. */
function packageManifests(files: readonly string[]): string[] {
  const packages = new Packages();
  const all = packages.withDependencies(files.flatMap((file) => packages.of(file) ?? []));
  return [...all].map(({ folder }) => join(folder, 'package.json')).filter((path) => existsSync(path));
}

/** The package.json that decides how each file is loaded. */
function nearestManifests(files: Iterable<string>): string[] {
  return [...new Set([...files].map((file) => dirname(file)))].flatMap((folder) => {
    const found = findUpward(folder, (one) => existsSync(join(one, 'package.json')));
    return found === null ? [] : join(found, 'package.json');
  });
}
