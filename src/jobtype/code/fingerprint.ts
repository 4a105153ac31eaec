/**
 * The fingerprint of code is a digest that ignores edits which cannot change an answer, such as those of comments. The
 * version of an archive cannot serve for that, since it is the hash of its bytes. polarisd/code/_fingerprint.py is the
 * counterpart for Python's clients.
 *
 * Invariant: only the syntax of modules is normalized. Any other file may be read as data, so each of its bytes counts.
 */

import { hash } from 'node:crypto';
import { FINGERPRINT_LABEL, LABEL_DIGITS } from '../../protocol/api/deletion-marks.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { Labels } from '../../state/model/annotations.ts';
import type { Archive } from './archive.ts';

/** Maps each module's content digest to its syntax digest. A file edited since it was parsed has no entry. */
export type SyntaxDigests = { readonly [contentDigest: string]: string };

export type CodeIdentity = Pick<Archive, 'version' | 'fingerprint' | 'formerVersion'>;

export function digestOf(content: string | Uint8Array): string {
  return hash('sha256', content);
}

export function fingerprintOf({ manifest, files }: Archive, syntax: SyntaxDigests): string {
  const normalized = files.map((file) => {
    if ('link' in file) return file;
    const digest = digestOf(file.content);
    return [file.path, file.executable, syntax[digest] ?? digest];
  });
  return digestOf(JSON.stringify([manifest, normalized]));
}

export function fingerprintLabel(code: CodeIdentity | undefined): Labels {
  return code?.fingerprint === undefined ? {} : { [FINGERPRINT_LABEL]: labelValue(code.version, code.fingerprint) };
}

/** Returns true if the job's code has this fingerprint. A stored job may have none. */
export function hasFingerprint({ code, labels }: JobJson, fingerprint: string | undefined): boolean {
  if (code === undefined || fingerprint === undefined) return false;
  return labels[FINGERPRINT_LABEL] === labelValue(code.version, fingerprint);
}

function labelValue(version: string, fingerprint: string): string {
  return `${version.slice(0, LABEL_DIGITS)}-${fingerprint.slice(0, LABEL_DIGITS)}`;
}
