/**
 * Builds the archive of a path: determines the code's kind and folder, then lists, bundles and checks its files.
 */
import { existsSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { errorText, PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { statsAt } from '../../base/system/file-version.ts';
import { type Archive, writeArchive } from '../../jobtype/code/archive.ts';
import { fingerprintOf, type SyntaxDigests } from '../../jobtype/code/fingerprint.ts';
import { IN_PLACE_ENTRY } from '../../jobtype/code/in-place.ts';
import {
  badCode,
  type Code,
  type CodeManifest,
  isOfFinder,
  LABEL_LENGTH_MAX,
  pythonEntry,
} from '../../jobtype/code/manifest.ts';
import { TYPE_LIST } from '../../jobtype/code/type-list.ts';
import { versionWithFinderFiles } from '../upgrade/finder-files.ts';
import { BUNDLE, bundleFiles } from './bundle.ts';
import { bundleInPlace } from './bundle-in-place.ts';
import { type ArchiveOptions, type CodeSource, SCRIPT_ARGUMENT, scriptEntry } from './code-source.ts';
import { FileList } from './file-list.ts';
import { findUpward, isWithin } from './paths.ts';
import { checkPython, PYTHON_FILES, pythonRoot } from './python-files.ts';
import { isCredentialStore, SendRules } from './send-rules.ts';

/** The built file takes precedence, as it does for installed job types. */
const TYPE_ENTRIES = ['index.js', 'index.ts'];

interface ParsedCode extends Code {
  readonly syntax?: SyntaxDigests | undefined;
  readonly warnings?: readonly string[];
  readonly credentials: readonly string[];
}

/** @throws PolarisError BAD_CODE with file and line, CODE_TOO_LARGE, FILE_FAILED */
export async function archiveCode(source: CodeSource, options: ArchiveOptions = {}): Promise<Archive> {
  try {
    const { syntax, warnings = [], credentials, ...code } = await codeOf(source, options);
    const archive = {
      ...archiveOf(code),
      ...(warnings.length > 0 && { warnings }),
      ...(credentials.length > 0 && { leftOut: credentials }),
    };
    return syntax === undefined ? archive : { ...archive, fingerprint: fingerprintOf(archive, syntax) };
  } catch (thrown) {
    if (!(thrown instanceof Error && 'syscall' in thrown)) throw thrown;
    throw new PolarisError('FILE_FAILED', `the code cannot be packed: ${errorText(thrown)}`, { cause: thrown });
  }
}

/** Writes the archive without the macOS Finder's files. */
function archiveOf(code: Code): Archive {
  const files = code.files.filter(({ path }) => !isOfFinder(path));
  const archive = writeArchive({ manifest: code.manifest, files });
  return files.length === code.files.length ? archive : { ...archive, formerVersion: versionWithFinderFiles(code) };
}

function codeOf(source: CodeSource, options: ArchiveOptions): ParsedCode | Promise<ParsedCode> {
  const paths = typeof source === 'string' || source instanceof URL ? { entry: source } : source;
  const [entry, named] = [paths.entry, paths.folder].map((path) => (path instanceof URL ? fileURLToPath(path) : path));
  const folder = named === undefined ? null : realpathSync(existing(named, options));
  if (folder !== null && !statSync(folder).isDirectory()) throw badCode(`${named} is not a folder`);
  if (entry === undefined) {
    if (folder === null) throw badCode('the code must be the path of a file or folder, such as ./score.ts');
    return programFolder(folder, options);
  }
  if (options.isTransform === true) return transform(entry, folder, options);
  const [python, script] = [pythonEntry(entry), scriptEntry(entry)];
  const path = existing((python ?? script)?.file ?? entry, options);
  if (python !== null) return pythonFunction(path, python.name, folder, options);
  if (statSync(path).isDirectory()) return jobType(path, folder, options);
  if (script !== null) return scriptFunction(path, script.name, folder, options);
  if (path.endsWith('.py')) throw badCode(`name the function in ${entry}, as in ${entry}:main`);
  throw badCode(`${entry} is not a .ts, .js or .mjs file, FILE.py:NAME, or the folder of a job type`);
}

function existing(named: string, { cwd = '.' }: ArchiveOptions): string {
  const path = resolve(cwd, named);
  if (named !== '' && existsSync(path)) return path;
  throw badCode(`there is no file or folder ${named}`);
}

/**
 * @param folder the folder that the user specified, all of whose files are sent
 * @param own the root if `folder` is null
 */
function listOf(entry: string, folder: string | null, own: string, { cwd = '.', leavesOut }: ArchiveOptions): FileList {
  if (folder !== null && !isWithin(folder, entry))
    throw badCode(`${entry} is not in the folder of the code, ${folder}`);
  return new FileList(new SendRules(folder ?? own, realpathSync(cwd)), leavesOut);
}

/** Returns the manifest fields that describe the code's folders. */
function folderFields(folder: string | null, list: FileList, cwd = ''): Partial<CodeManifest> {
  return { ...(folder !== null && { hasFolder: true }), ...list.emptyFolders(cwd) };
}

function labelOf(name: string): string {
  // Truncate by code point, so that no surrogate pair is split.
  const characters = [...name];
  while (characters.join('').length > LABEL_LENGTH_MAX) characters.shift();
  return characters.join('') || 'code';
}

function programFolder(folder: string, options: ArchiveOptions): ParsedCode {
  const list = listOf(folder, folder, folder, options);
  list.addFolder(folder, { entersPackages: true, outerLinks: 'refused' });
  const [program = '', ...rest] = [options.command ?? []].flat().flatMap((text) => text.split(/[\s;&|'"]+/));
  for (const word of [
    ...(program.includes('/') ? [program] : []),
    ...rest.filter((one) => SCRIPT_ARGUMENT.test(one)),
  ]) {
    const path = resolve(folder, word);
    if (!word.startsWith('/') && isWithin(folder, path) && existsSync(path)) list.require(path);
  }
  // An argument that names a file with credentials, as in `--netrc-file=.netrc`, would name nothing on the workers.
  for (const word of rest.map((one) => one.slice(one.indexOf('=') + 1))) {
    const path = resolve(folder, word);
    const isOwnFile = !word.startsWith('/') && isWithin(folder, path) && statsAt(path)?.isFile() === true;
    if (isOwnFile && findUpward(path, (one) => isWithin(folder, one) && isCredentialStore(one)) !== null)
      list.require(path);
  }
  const files = list.read((path) => relative(folder, path));
  if (files.length === 0) throw badCode(`${folder} has no file that can be sent`);
  // The label is fixed, because the folder's name would give each checkout of a project a different version.
  return {
    manifest: { kind: 'files', entry: '', label: 'files', ...list.emptyFolders() },
    files,
    credentials: list.credentials,
  };
}

async function pythonFunction(
  path: string,
  name: string,
  folder: string | null,
  options: ArchiveOptions,
): Promise<ParsedCode> {
  const file = join(realpathSync(dirname(path)), basename(path));
  const list = listOf(file, folder, pythonRoot(file), options);
  const { root } = list.rules;
  const entry = `${relative(root, file)}:${name}`;
  const checked = checkPython(root, entry, options.python);
  list.addFolder(root, folder === null ? PYTHON_FILES : { entersPackages: true, outerLinks: 'refused' });
  list.requireAsFile(file);
  const { error, imports, syntax } = await checked;
  if (error !== null) throw badCode(error);
  for (const one of imports) list.require(join(root, one.path), `${one.place}: `);
  const manifest = { kind: 'python', entry, label: labelOf(`${basename(file)}:${name}`) } as const;
  return {
    manifest: { ...manifest, ...folderFields(folder, list) },
    files: list.read((one) => relative(root, one)),
    credentials: list.credentials,
    syntax,
  };
}

async function scriptFunction(
  path: string,
  name: string | undefined,
  folder: string | null,
  options: ArchiveOptions,
): Promise<ParsedCode> {
  const entry = { path: realpathSync(path), name };
  const label = labelOf(name === undefined ? basename(path) : `${basename(path)}:${name}`);
  if (options.isInPlace === true && folder === null) {
    const bundled = await bundleInPlace(entry, realpathSync(dirname(path)));
    return { manifest: { kind: 'function', entry: IN_PLACE_ENTRY, label }, ...bundled, credentials: [] };
  }
  const list = listOf(entry.path, folder, dirname(entry.path), options);
  if (folder !== null) list.addFolder(folder, { entersPackages: false, outerLinks: 'refused' });
  const { files, syntax, ...place } = await bundleFiles(entry, 'function', list);
  const fields = { ...place, ...folderFields(folder, list, place.cwd) };
  return {
    manifest: { kind: 'function', entry: BUNDLE, label, ...fields },
    files,
    syntax,
    credentials: list.credentials,
  };
}

async function transform(entry: string, folder: string | null, options: ArchiveOptions): Promise<ParsedCode> {
  const [python, script] = [pythonEntry(entry), scriptEntry(entry)];
  if (entry.endsWith('.py')) throw badCode(`name the function in ${entry}, as in ${entry}:main`);
  if (python === null && script === null) {
    throw badCode(
      `the transform ${entry} is not a .ts, .js or .mjs file, or FILE.py:NAME; for another language, use "command"`,
    );
  }
  const path = existing((python ?? script)?.file ?? entry, options);
  const { manifest, ...parsed } = await (python === null
    ? scriptFunction(path, script?.name, folder, options)
    : pythonFunction(path, python.name, folder, options));
  return { manifest: { ...manifest, kind: 'files' }, ...parsed };
}

const NO_DOTENV =
  '.env is not sent with a job type. If the code needs its variables, set them in the environment of the nodes, or install the job type with --jobs DIR';

async function jobType(path: string, folder: string | null, options: ArchiveOptions): Promise<ParsedCode> {
  const own = realpathSync(path);
  const list = listOf(own, folder, own, options);
  const entries = TYPE_ENTRIES.map((name) => join(own, name)).filter((one) => existsSync(one));
  const entry = entries.find((one) => list.rules.reasonThroughLinks(one) === null) ?? entries[0];
  if (entry === undefined) throw badCode(`${path} is not a job type: it has no index.ts and no index.js`);
  const label = labelOf(basename(path));
  const inPlace = options.isInPlace === true && folder === null ? await typeInPlace(entry, label, options) : null;
  if (inPlace !== null) return inPlace;
  // Outward links can be skipped, since the bundler follows those that the code imports through.
  list.addFolder(folder ?? own, { entersPackages: false, outerLinks: folder === null ? 'skipped' : 'refused' });
  const [{ files, syntax, ...place }, { describeFiles }] = await Promise.all([
    bundleFiles({ path: realpathSync(entry) }, 'type', list),
    import('./type-description.ts'),
  ]);
  const fields = { ...place, ...folderFields(folder, list, place.cwd) };
  const hasDotenv = [own, options.cwd ?? '.'].some((one) => existsSync(join(one, '.env')));
  const { description, warnings } = await describeFiles(files, fields, entry).catch((thrown: unknown) => {
    throw hasDotenv && hasCode(thrown, 'BAD_CODE') ? badCode(`${thrown.detail}. ${NO_DOTENV}`, thrown) : thrown;
  });
  return {
    manifest: { kind: 'type', entry: BUNDLE, label, description, ...fields },
    files,
    syntax,
    credentials: list.credentials,
    warnings: hasDotenv ? [...warnings, NO_DOTENV] : warnings,
  };
}

/** Returns null for a type of the kind `program`, whose command runs in the copy of its folder. */
async function typeInPlace(entry: string, label: string, { cwd }: ArchiveOptions): Promise<ParsedCode | null> {
  const { listInPlace } = await import('./list-in-place.ts');
  const { description, ...listed } = await listInPlace(entry, cwd);
  if (description.kind === 'program') return null;
  return { manifest: { kind: 'type', entry: TYPE_LIST, label, description }, ...listed, credentials: [] };
}
