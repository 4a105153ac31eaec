/**
 * Loads the job types of a node, without running user code in the node.
 *
 * A job type is a folder `<name>/index.js` or `<name>/index.ts`; with both, the built `index.js` runs. Folders without
 * either and folders whose name starts with a dot are ignored. type-opener.ts describes a user's
 * type. The build has described the bundled ones.
 *
 * A folder with an error disables its own job type only. A user's type takes the place of a bundled one of the same
 * name, even if it cannot be loaded: a job must never run other code than the user's. So new bundled types cannot break
 * what users have.
 */

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { NAME_LENGTH_MAX, OFFERS_MAX } from '../../../base/limits.ts';
import { withCompiler } from '../../../jobtype/code/compiler.ts';
import { type Description, describeModule, type JobTypeKind } from '../../../jobtype/exported-type.ts';
import type { BrokenType, JobTypeInfo } from '../../../state/model/job-type.ts';
import type { InstalledFile } from '../loader/installed-files.ts';
import type { Snapshot } from '../loader/snapshot.ts';
import { type ImportLists, writeImportLists } from './import-lists.ts';
import { loadProblem, typeWarning } from './load-problem.ts';
import { type Described, describeTogether, LoadTimeout } from './type-describer.ts';
import { type TypeFolder, typeFolder } from './type-folder.ts';
import { type OpenOptions, readAll, TypeOpener } from './type-opener.ts';
import { type ImportedFile, readVersion } from './type-version.ts';

/** Number of folders that are loaded concurrently, so that the time-outs of a few stuck ones do not add up. */
const LOADS_AT_ONCE = 4;

/** The file with the descriptions of the bundled types, in their directory. */
const DESCRIBED = 'described.json';

export interface LoadedType {
  readonly info: JobTypeInfo;
  readonly kind: JobTypeKind;
  /** Absolute path of its `index.js` or `index.ts`. */
  readonly module: string;
  /** Absent if Node.js loads the type without help. */
  readonly snapshot?: Snapshot | undefined;
  /** The files with the type's code, which must stay as they were hashed. Absent for a bundled type. */
  readonly files?: readonly InstalledFile[];
  /** The user's files that the type imports, as they were hashed. Absent for a bundled type. */
  readonly imported?: readonly ImportedFile[];
}

/** Job types by name, in alphabetical order. */
export type LoadedTypes = ReadonlyMap<string, LoadedType>;

/** A folder whose job type is disabled. */
export interface BrokenFolder extends BrokenType {
  readonly path: string;
  /** Loads the type again. Set only after a time-out, which a busy machine may have caused. */
  readonly retry?: () => Promise<LoadedType | BrokenFolder>;
}

interface LoadResult {
  readonly types: LoadedTypes;
  readonly broken: readonly BrokenFolder[];
  /** Folders of users that take the place of bundled types. */
  readonly replacing: readonly TypeFolder[];
  /** Folders whose `index.ts` is not used, since there is an `index.js`. */
  readonly unused: readonly TypeFolder[];
}

interface LoadOptions extends OpenOptions {
  readonly bundledDir: string;
  /** The directory given with `--jobs`, or null. */
  readonly userDir: string | null;
}

const NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._-]*$/;

/** @throws PolarisError USAGE when a directory cannot be read or has too many job types. */
export function loadTypes(options: LoadOptions): Promise<LoadResult> {
  return withCompiler(() => loadAll(options));
}

async function loadAll(options: LoadOptions): Promise<LoadResult> {
  const bundled = await bundledTypes(options.bundledDir);
  const user = options.userDir === null ? [] : await typeFolders(options.userDir);
  const count = bundled.length + user.length;
  if (count > OFFERS_MAX) throw new PolarisError('USAGE', `${count} job types; ${OFFERS_MAX} are allowed`);
  const userNames = new Set(user.map(({ name }) => name));
  const bundledNames = new Set(bundled.map(({ info }) => info.name));
  const openers = user.map((folder) => new TypeOpener(folder, options));
  const isPlain = await Promise.all(openers.map((opener) => opener.isPlain().catch(() => false)));
  const described = await describeTogether(user.flatMap(({ entry }, at) => (isPlain[at] ? entry : [])));
  // The concurrent loops share this iterator.
  const unloaded = openers.values();
  const types = new Map(bundled.flatMap((type) => (userNames.has(type.info.name) ? [] : [[type.info.name, type]])));
  const broken: BrokenFolder[] = [];
  const lists: ImportLists = {};
  const loadNext = async (): Promise<void> => {
    for (const opener of unloaded) {
      const loaded = await load(opener, options, described.get(opener.folder.entry));
      if ('reason' in loaded) broken.push(loaded);
      else types.set(loaded.info.name, loaded);
      lists[opener.folder.name] = Object.fromEntries(opener.stamps);
    }
  };
  await Promise.all(Array.from({ length: LOADS_AT_ONCE }, loadNext));
  if (user.length > 0) await writeImportLists(options.compiledDir, lists);
  return {
    types: new Map([...types].sort(([left], [right]) => (left < right ? -1 : 1))),
    broken: broken.sort((left, right) => (left.name < right.name ? -1 : 1)),
    replacing: user.filter(({ name }) => bundledNames.has(name)),
    unused: user.filter(({ hasUnusedSource }) => hasUnusedSource),
  };
}

/**
 * Describes the bundled types at build time. Otherwise each node would import Apache Arrow and all their code at every
 * start.
 */
export async function describeBundled(directory: string, sourceDir: string): Promise<void> {
  const types: LoadedType[] = [];
  for (const folder of await typeFolders(directory)) {
    // Describe the source, since only bin/launcher.ts can load the built module.
    const description = await describeModule(join(sourceDir, folder.name, 'index.ts'));
    const { hash } = await readVersion(folder.path);
    const info = typeInfo(description, { name: folder.name, hash, isBundled: true });
    // Store a relative path, since the package may be moved after it is built.
    types.push({ info, kind: description.kind, module: relative(directory, folder.entry) });
  }
  await writeFile(join(directory, DESCRIBED), JSON.stringify(types));
}

async function bundledTypes(directory: string): Promise<LoadedType[]> {
  const described = JSON.parse(await readFile(join(directory, DESCRIBED), 'utf8')) as LoadedType[];
  return described.map((type) => ({ ...type, module: join(directory, type.module) }));
}

async function typeFolders(directory: string): Promise<readonly TypeFolder[]> {
  const entries = await readdir(directory).catch((thrown) => {
    throw new PolarisError('USAGE', `the job types of ${directory} cannot be read: ${errorText(thrown)}`);
  });
  const names = entries.filter((name) => !name.startsWith('.'));
  return names.sort().flatMap((name) => typeFolder(name, resolve(directory, name)) ?? []);
}

async function load(opener: TypeOpener, options: LoadOptions, known?: Described): Promise<LoadedType | BrokenFolder> {
  const { name, path, entry } = opener.folder;
  if (!NAME_PATTERN.test(name) || name.length > NAME_LENGTH_MAX) {
    return { name, path, reason: `the name of its folder must be 1 to ${NAME_LENGTH_MAX} of A-Z a-z 0-9 . _ -` };
  }
  try {
    const { description, imported, module, snapshot } = await opener.open(known);
    const { hash, files: code } = await readVersion(path, imported);
    const tsconfig = snapshot?.tsx?.tsconfig;
    const files = [...code, ...(await readAll(tsconfig ? [tsconfig] : []))];
    const warning = await typeWarning(path, entry, description);
    const info = { ...typeInfo(description, { name, hash, isBundled: false }), ...(warning && { warning }) };
    return { info, kind: description.kind, module, snapshot, files, imported };
  } catch (thrown) {
    // A retry reads the type again, so that the hash matches the code that runs.
    const retry = () => withCompiler(() => load(new TypeOpener(opener.folder, options), options));
    return {
      name,
      path,
      reason: await loadProblem(path, entry, thrown),
      ...(thrown instanceof LoadTimeout && { retry }),
    };
  }
}

export function typeInfo(
  { kind, ...declared }: Description,
  origin: Pick<JobTypeInfo, 'name' | 'hash' | 'isBundled'>,
): JobTypeInfo {
  return { ...origin, exposure: kind === 'client' ? 'window' : 'task', isPipeline: kind === 'pipeline', ...declared };
}
