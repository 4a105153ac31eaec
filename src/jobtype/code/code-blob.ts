/**
 * Code as a blob: the bytes of its archive, as they are. So the node stores and reads it without Arrow.
 */
import type { Handle, SchemaHash } from '../../base/handle.ts';
import type { Archive } from './archive.ts';
import { readArchive } from './archive-reader.ts';
import { badCode } from './manifest.ts';

/** In the place of the fingerprint of a table. */
const CODE_SCHEMA: SchemaHash = 'c0dec0dec0dec0de';

export function codeHandle({ hash, bytes }: Pick<Handle, 'hash' | 'bytes'>): Handle {
  return { hash, bytes, rows: 0, schema: CODE_SCHEMA };
}

/** Parses a blob as untrusted input. @throws PolarisError BAD_CODE, also for a blob of another version */
export function readCode(blob: Uint8Array, version: string): Archive {
  const archive = readArchive(blob);
  if (archive.version !== version) throw badCode(`the archive has the version ${archive.version}, not ${version}`);
  return archive;
}
