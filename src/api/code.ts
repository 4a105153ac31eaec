/**
 * JSON of the code that is sent with jobs, and of the versions that have run points.
 */

/** A version is a SHA-256 in hexadecimal. */
export const CODE_VERSION = /^[0-9a-f]{64}$/;

/** The media type of an upload. */
export const CODE_TYPE = 'application/octet-stream';

/** Uploads for one request. An upload lasts for at least 30 s, so a client needs another one only after a long outage. */
export const CODE_UPLOADS_MAX = 3;

/** The code that a job runs. */
export interface CodeJson {
  /** SHA-256 of its files and its manifest. */
  readonly version: string;
  readonly kind: 'function' | 'python' | 'type' | 'files';
  /** Such as `score.ts` or `score.py:score`. */
  readonly label: string;
}

/** How a request names code. The answer to an upload has this form. */
export interface CodeReferenceJson {
  readonly version: string;
  /** From the answer to an upload. Not needed while a job or a schedule of the namespace has this version. */
  readonly upload?: string;
}

/** Each done point of `[start, end)` was run by one of the versions. */
export interface VersionRangeJson {
  readonly start: number;
  readonly end: number;
  /** Several if the job has too many such ranges to record each; none if the version is not known. */
  readonly versions: readonly string[];
}

/** As it is shown to people. */
export function shortVersion(version: string): string {
  return version.slice(0, 6);
}

/** Such as `0:900 by code 3fa1c2, 900:1000 by 77be01`. */
export function versionsText(ranges: readonly VersionRangeJson[]): string {
  const parts = ranges.map(({ start, end, versions }, at) => {
    const by = versions.map(shortVersion).join(' or ');
    return `${start}:${end} by ${by === '' ? 'unknown code' : at === 0 ? `code ${by}` : by}`;
  });
  return parts.join(', ');
}
