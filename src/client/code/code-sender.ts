/**
 * Requests that name code. A request names the version first, and the content is uploaded only if the cluster lacks it.
 *
 * The archiver, and with it esbuild, is loaded by the first request that has a path.
 */

import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import type { Archive } from '../../jobtype/code/archive.ts';
import { badCode } from '../../jobtype/code/manifest.ts';
import { CODE_TYPE, CODE_UPLOADS_MAX, type CodeReferenceJson } from '../../protocol/api/code.ts';
import { dependsOnEdition, EDITION } from '../../state/model/edition.ts';
import { sentTypeName } from '../../state/model/job-code.ts';
import type { Api } from '../transport/api.ts';
import { type ArchiveOptions, type CodeOptions, type CodeSource, transformOf } from './code-source.ts';

interface Job {
  readonly name?: string | undefined;
  readonly code?: CodeOptions['code'];
  readonly metadata?: unknown;
}

type WithArchive<T> = Omit<T, 'name' | 'code'> & {
  readonly name: string | undefined;
  readonly code: Archive | undefined;
};

/** A request as it is sent, with a reference in place of the code. */
export type NamingCode<T> = Omit<T, 'name' | 'code'> & { readonly code?: CodeReferenceJson };

/** Archives the job's code. A job without a name gets one from the archive. */
export async function jobWithArchive<T extends Job>(job: T): Promise<WithArchive<T>> {
  const code = job.code ?? transformOf(job);
  return withArchive(job, code === undefined ? undefined : await archiveFor(code, async () => job));
}

/** Jobs with the same code share its archive. */
export async function jobsWithArchives<T extends Job>(jobs: readonly T[]): Promise<WithArchive<T>[]> {
  const archives = new Map<unknown, Archive | undefined>();
  const archived: WithArchive<T>[] = [];
  for (const job of jobs) {
    const { name, code = transformOf(job) } = job;
    const key = code === undefined || isArchive(code) ? code : JSON.stringify([code, name, archiveOptionsOf(job)]);
    if (!archives.has(key)) archives.set(key, (await jobWithArchive(job)).code);
    archived.push(withArchive(job, archives.get(key)));
  }
  return archived;
}

function withArchive<T extends Job>(job: T, code: Archive | undefined): WithArchive<T> {
  if (code === undefined) return { ...job, name: job.name, code };
  const { kind, label } = code.manifest;
  return { ...job, name: job.name ?? (kind === 'files' ? 'exec' : sentTypeName(label)), code };
}

/**
 * Builds an archive of the code, unless it is one already.
 *
 * @param jobOf returns the job, which determines how the path is interpreted
 */
export async function archiveFor(
  code: CodeSource | Archive,
  jobOf: () => Promise<Omit<Job, 'code'>>,
): Promise<Archive> {
  if (typeof code === 'function' || code === null) {
    throw badCode('the code must be a path, such as ./score.ts: a function is sent as the file that exports it');
  }
  if (isArchive(code)) return code;
  const [{ archiveCode }, job] = await Promise.all([import('./archive-code.ts'), jobOf()]);
  const options = archiveOptionsOf(job);
  const isProgram = job.name === 'exec' || (job.name === 'sql' && options.isTransform !== true);
  const isFolder = isProgram && (typeof code === 'string' || code instanceof URL);
  const paths = isFolder ? { folder: code } : code;
  const lacksEntry = options.isTransform === true && typeof paths === 'object' && !(paths instanceof URL);
  return archiveCode(lacksEntry ? { entry: transformOf(job), ...paths } : paths, options);
}

function isArchive(code: CodeSource | Archive): code is Archive {
  return typeof code === 'object' && code !== null && 'manifest' in code;
}

/** Extracts archive options from the metadata. Malformed values are ignored here, since the node reports them. */
function archiveOptionsOf(job: Pick<Job, 'name' | 'metadata'>): ArchiveOptions {
  const { python, command } = { ...(job.metadata as Readonly<Record<string, unknown>>) };
  const wordsOf = (value: unknown): string[] => [value].flat().filter((word) => typeof word === 'string');
  return { python: wordsOf(python), command: wordsOf(command), isTransform: transformOf(job) !== undefined };
}

/** @param request gets the fields that name the code */
export async function sendWithCode<T>(
  api: Api,
  code: Archive | undefined,
  { onCode }: CodeOptions,
  request: (named: { readonly code?: CodeReferenceJson }) => Promise<T>,
): Promise<T> {
  if (code === undefined) return request({});
  let reference: CodeReferenceJson = { version: code.version };
  for (let uploads = 0; ; uploads++) {
    const answer = await request({ code: reference }).catch((thrown: unknown) => {
      if (!isMissing(thrown) || uploads === CODE_UPLOADS_MAX) throw explained(thrown);
      return null;
    });
    if (answer !== null) {
      const { version, files, contentBytes, leftOut } = code;
      onCode?.({ version, files: files.length, bytes: contentBytes, sent: uploads > 0, ...(leftOut && { leftOut }) });
      return answer;
    }
    reference = await upload(api, code);
  }
}

/** After an upload all refused jobs are sent again, since one may follow a job that lacked its code. */
export async function sendBatchWithCode<T, Result extends { readonly error: PolarisError | null }>(
  api: Api,
  jobs: readonly WithArchive<T>[],
  request: (named: readonly NamingCode<T>[]) => Promise<readonly Result[]>,
): Promise<readonly Result[]> {
  const uploaded = new Map<string, CodeReferenceJson>();
  const named = ({ code, ...job }: WithArchive<T>) =>
    ({
      ...job,
      ...(code && newJobCode(job, code, { code: uploaded.get(code.version) ?? { version: code.version } })),
    }) as NamingCode<T>;
  const results = new Map<WithArchive<T>, Result>();
  let open = jobs;
  for (let uploads = 0; ; uploads++) {
    const answers = await request(open.map(named));
    for (const [at, job] of open.entries()) results.set(job, must(answers[at], 'each job has a result'));
    open = open.filter((job) => results.get(job)?.error !== null);
    const missing = open.flatMap((job) => (isMissing(results.get(job)?.error) ? (job.code ?? []) : []));
    if (missing.length === 0 || uploads === CODE_UPLOADS_MAX) return [...results.values()];
    for (const code of new Set(missing)) uploaded.set(code.version, await upload(api, code));
  }
}

/** A node of 0.7.0 only says that it does not know the field that `newJobCode` adds. */
function explained(thrown: unknown): unknown {
  if (!hasCode(thrown, 'BAD_REQUEST') || !thrown.detail.endsWith('unknown fields: "edition"')) return thrown;
  const detail = 'the node runs 0.7.0, which would give this job type other values';
  const remedy = 'upgrade the cluster first, or declare `static plainValues = true`';
  return new PolarisError('BAD_REQUEST', `${detail}: ${remedy}`, { cause: thrown });
}

/**
 * Returns the fields that name the code of a new job. If that code depends on its edition, the reference says so. A node
 * of 0.7.0 then refuses the job, instead of giving it Arrow's views. It also cannot read an archive with `arrowValues`.
 */
export function newJobCode(
  job: object,
  archive: Archive | undefined,
  { code }: { readonly code?: CodeReferenceJson },
): { readonly code?: CodeReferenceJson } {
  if (code === undefined) return {};
  const type = archive?.manifest.description;
  const hasInput = 'input' in job && job.input !== undefined;
  const isPipeline = type?.kind === 'pipeline';
  const needsEdition = type && (type.arrowValues || dependsOnEdition({ ...type, isPipeline }, hasInput));
  return { code: needsEdition ? { ...code, edition: EDITION } : code };
}

function upload(api: Api, { bytes, version }: Archive): Promise<CodeReferenceJson> {
  return api.upload(bytes, { path: `/v1/code/${version}`, headers: { 'content-type': CODE_TYPE } });
}

function isMissing(thrown: unknown): boolean {
  return hasCode(thrown, 'CODE_MISSING');
}
