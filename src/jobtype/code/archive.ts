/**
 * The archive: code as bytes. One line of canonical JSON has the manifest and lists the files, and their contents
 * follow.
 *
 * Invariants:
 * - Code has exactly one archive, without dates or absolute paths, so its SHA-256 is the version of the code.
 * - Files that are written below a folder, and links that are followed from there, stay below it.
 */
import { createHash } from 'node:crypto';
import canonicalize from 'canonicalize';
import { CONTROLS } from '../../base/text/control-characters.ts';
import { KIB, MIB } from '../../base/units.ts';
import {
  badCode,
  type Code,
  type CodeFile,
  type CodeManifest,
  codeTooLarge,
  LABEL_LENGTH_MAX,
  namedFolders,
  pythonEntry,
} from './manifest.ts';

export const ARCHIVE_FORMAT = 1;
/** The limit on files. Each worker creates them before its first point, which takes about a second for this many. */
export const CODE_FILES_MAX = 10_000;
/** The size limit of code, since client and node hold the archive in memory. Larger inputs belong in datasets. */
export const CODE_BYTES_MAX = 64 * MIB;
/** The size limit of the first line, which allows 400 bytes per file. */
export const ARCHIVE_HEADER_BYTES_MAX = 4 * MIB;
export const ARCHIVE_BYTES_MAX = ARCHIVE_HEADER_BYTES_MAX + 1 + CODE_BYTES_MAX;
/** A quarter of Linux's PATH_MAX, which leaves room for the folder of the worker. */
const CODE_PATH_BYTES_MAX = 1 * KIB;
/** NAME_MAX of the usual file systems. */
const FILE_NAME_BYTES_MAX = 255;

/** Code that has passed all checks. Its files are sorted by path. */
export interface Archive extends Code {
  readonly bytes: Uint8Array;
  /** SHA-256 of `bytes`, as 64 lower-case hex digits. */
  readonly version: string;
  /**
   * A digest that ignores comments (jobtype/code/fingerprint.ts). Only the client that has archived the code knows it.
   */
  readonly fingerprint?: string;
  /**
   * The version of the same folder with its `.DS_Store`, which a stored job may have. Only the client that has archived
   * the code knows it.
   */
  readonly formerVersion?: string;
  /** Probable mistakes in a job type, with file and line. Only the client that has archived the code knows them. */
  readonly warnings?: readonly string[];
  /** The stores of credentials in the folder, which are not sent. Only the client that has archived the code knows them. */
  readonly leftOut?: readonly string[];
  /** Total size of all files. */
  readonly contentBytes: number;
}

/** @throws PolarisError BAD_CODE, CODE_TOO_LARGE for code that a node would refuse */
export function writeArchive({ manifest, files: unsorted }: Code): Archive {
  const files = sortedByPath(unsorted);
  const header = checkedHeader({ manifest, files });
  const contents = files.flatMap((file) => ('link' in file ? [] : [file.content]));
  const bytes = Buffer.concat([header, ...contents]);
  return { manifest, files, bytes, version: versionOf(bytes), contentBytes: bytes.length - header.length };
}

export function versionOf(archive: Uint8Array): string {
  return createHash('sha256').update(archive).digest('hex');
}

/** Sorts by UTF-8 bytes, an order on which all languages agree. */
export function sortedByPath<T extends { readonly path: string }>(files: readonly T[]): T[] {
  const keyed = files.map((file) => ({ file, key: Buffer.from(file.path) }));
  return keyed.sort((left, right) => left.key.compare(right.key)).map(({ file }) => file);
}

/** The first line of the archive, with its line end. @throws PolarisError BAD_CODE, CODE_TOO_LARGE */
export function checkedHeader({ manifest, files }: Code): Buffer {
  const contentBytes = files.reduce((sum, file) => sum + ('link' in file ? 0 : file.content.length), 0);
  const folders = namedFolders(manifest);
  if (files.length + folders.length > CODE_FILES_MAX)
    throw codeTooLarge(`the code has more than ${CODE_FILES_MAX} files`);
  if (contentBytes > CODE_BYTES_MAX) throw codeTooLarge(`the code has more than ${CODE_BYTES_MAX / MIB} MiB`);
  checkPaths(files, folders);
  checkManifest(manifest, files);
  const listed = files.map((file) =>
    'link' in file
      ? { path: file.path, link: file.link }
      : { path: file.path, bytes: file.content.length, executable: file.executable },
  );
  const header = Buffer.from(`${canonicalize({ format: ARCHIVE_FORMAT, manifest, files: listed })}\n`);
  if (header.length <= ARCHIVE_HEADER_BYTES_MAX) return header;
  throw codeTooLarge(`the names of the files of the code have more than ${ARCHIVE_HEADER_BYTES_MAX / MIB} MiB`);
}

function checkPaths(files: readonly CodeFile[], named: readonly string[]): void {
  const paths = new Set<string>();
  const links = new Set<string>();
  for (const file of files) {
    const problem = pathProblem(file.path) ?? (paths.has(file.path) ? 'is there twice' : null);
    if (problem !== null) throw badCode(`the path ${quoted(file.path)} ${problem}`);
    paths.add(file.path);
    if (!('link' in file)) continue;
    if (!staysInside(file.path, file.link)) {
      throw badCode(`the link ${quoted(file.path)} to ${quoted(file.link)} may leave the folder of the code`);
    }
    links.add(folded(file.path));
  }
  for (const path of named) {
    const problem = pathProblem(path);
    if (problem !== null) throw badCode(`the path ${quoted(path)} ${problem}`);
  }
  const folders = new Set<string>();
  for (const path of [...paths, ...named.map((folder) => `${folder}/`)]) {
    for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) {
      const folder = path.slice(0, end);
      if (folders.has(folder)) break;
      if (paths.has(folder) || links.has(folded(folder))) {
        throw badCode(`the path ${quoted(path)} is below ${quoted(folder)}, which is not a folder`);
      }
      folders.add(folder);
    }
  }
}

/** Normalizes a path, since a worker's file system may ignore letter case and Unicode normalization. */
function folded(path: string): string {
  return path.normalize('NFD').toLowerCase().toUpperCase();
}

function pathProblem(path: string): string | null {
  if (Buffer.byteLength(path) > CODE_PATH_BYTES_MAX) return `has more than ${CODE_PATH_BYTES_MAX} bytes`;
  if (path.includes('\\') || !isPrintable(path)) return 'has a backslash or a control character';
  const names = path.split('/');
  if (names.some((name) => name === '' || name === '.' || name === '..')) {
    return 'must be relative, without "." and ".."';
  }
  const isLong = names.some((name) => Buffer.byteLength(name) > FILE_NAME_BYTES_MAX);
  return isLong ? `has a name of more than ${FILE_NAME_BYTES_MAX} bytes` : null;
}

/** Returns false for control characters, and for lone surrogates, which do not survive UTF-8. */
function isPrintable(text: string): boolean {
  return text.search(CONTROLS) < 0 && Buffer.from(text).toString() === text;
}

/**
 * Returns true if a link cannot leave the folder of the code. `..` may only begin the target, where it climbs real
 * folders. After a name, which may itself be a link, it could lead anywhere.
 */
function staysInside(path: string, target: string): boolean {
  if (target === '.') return true;
  const names = target.split('/');
  const firstName = names.findIndex((name) => name !== '..');
  const climbs = firstName < 0 ? names.length : firstName;
  return climbs < path.split('/').length && (firstName < 0 || pathProblem(names.slice(climbs).join('/')) === null);
}

function checkManifest({ kind, entry, label, description }: CodeManifest, files: readonly CodeFile[]): void {
  if (label === '' || label.length > LABEL_LENGTH_MAX || !isPrintable(label)) {
    throw badCode(`the label of the code must have 1 to ${LABEL_LENGTH_MAX} printable characters`);
  }
  if ((kind === 'type') !== (description !== undefined)) {
    throw badCode('code of the kind "type" has a description, and no other code has one');
  }
  // The files of a backfill may have a Python function as their entry.
  const path =
    kind === 'python' ? pythonEntry(entry)?.file : ((kind === 'files' ? pythonEntry(entry)?.file : null) ?? entry);
  const isThere = (kind === 'files' && entry === '') || files.some((file) => file.path === path && 'content' in file);
  if (!isThere) throw badCode(`the entry ${quoted(entry)} does not fit the files and the kind "${kind}" of the code`);
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, CODE_PATH_BYTES_MAX));
}
