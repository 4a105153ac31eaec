/**
 * The code of a local job that is not sent with it: the script of a program, the files that its command line names, and the files
 * that a function opens. All count for `--reuse`.
 */
import { statSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { plainText } from '../../protocol/api/message-text.ts';
import { type Candidate, PROGRAM_LABEL, SEVERAL_PROGRAMS } from '../model/earlier.ts';
import type { Work } from '../model/work.ts';
import { changedOpenedFiles } from './opened-files.ts';
import { argumentFiles, programFiles, programFunctions } from './program-version.ts';

const NAMES_SHOWN = 5;

/** Says which of it differs from what made the rows of the earlier job; null if nothing does. */
export async function otherLocalCode(work: Work, { job, run }: Candidate): Promise<string | null> {
  const opened = run === null ? [] : await changedOpenedFiles(run, job.id);
  if (opened.length > 0) return `${namesOf(opened)}, which the function has read, has changed`;
  const named = changedArguments(work, job.finishedAt);
  if (named.length > 0) return `${namesOf(named)}, which the command names, has changed`;
  const version = work.programVersion;
  if (version === null) return null;
  const files = programFiles(work.request.metadata);
  const scripts = namesOf([...programFunctions(work.request.metadata), ...files.map((file) => relative('.', file))]);
  // The user has let an unfinished job go on with a repaired script, and is not asked again.
  if (job.labels[PROGRAM_LABEL] === SEVERAL_PROGRAMS)
    return job.state === 'done' ? `${scripts} has changed during the earlier job` : null;
  const former = job.labels[PROGRAM_LABEL];
  // The jobs of earlier releases have no version.
  const isEdited = (file: string): boolean => statSync(file).ctimeMs > Date.parse(job.createdAt);
  return (former === undefined ? files.some(isEdited) : former !== version) ? `${scripts} has changed` : null;
}

/** What has changed before the end of the job may be its output. */
function changedArguments({ request, input }: Work, finishedAt: string | null): readonly string[] {
  if (request.name !== 'exec' || finishedAt === null) return [];
  const isChanged = (file: string): boolean => Math.floor(statSync(file).ctimeMs) > Date.parse(finishedAt);
  const files = argumentFiles(request.metadata).filter(
    (file) => file !== resolve(input?.label ?? '') && isChanged(file),
  );
  return files.map((file) => relative('.', file));
}

function namesOf(paths: readonly string[]): string {
  return plainText(paths.slice(0, NAMES_SHOWN).join(' or '));
}
