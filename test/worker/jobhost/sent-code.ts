/** Code as a leader would name it in an order, with its archive in the blobs of a test. */
import { writeArchive } from '../../../src/jobtype/code/archive.ts';
import { codeHandle } from '../../../src/jobtype/code/code-blob.ts';
import type { CodeFile, CodeManifest } from '../../../src/jobtype/code/manifest.ts';
import { type CodeTraits, codeTraitsOf, type JobCode } from '../../../src/state/model/job-code.ts';
import type { MemoryTaskBlobs } from './memory-task-blobs.ts';

export const FILES: CodeManifest = { kind: 'files', entry: '', label: 'folder' };

/** Texts that begin with `#!` are executable, and those that begin with `->` are links. */
export function storeCode(
  blobs: MemoryTaskBlobs,
  manifest: CodeManifest,
  texts: Readonly<Record<string, string>>,
  traits: Partial<CodeTraits> = {},
): JobCode {
  const files = Object.entries(texts).map(
    ([path, text]): CodeFile =>
      text.startsWith('->')
        ? { path, link: text.slice(2) }
        : { path, content: Buffer.from(text), executable: text.startsWith('#!') },
  );
  const { bytes, version } = writeArchive({ manifest, files });
  return {
    ...{ handle: codeHandle(blobs.putBytes(bytes)), version, kind: manifest.kind, label: manifest.label },
    traits: codeTraitsOf({ exposure: 'window', overseen: false, ...traits }),
  };
}
