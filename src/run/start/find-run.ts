/**
 * Finds the run of a command whose fields have changed, before any node is opened for it.
 *
 * Invariants: a job gets other work or another account only with `--amend`, or a new token after a 401 or 403 · no job starts in
 * silence beside an unfinished relative · no message has a credential.
 */

import { PolarisError } from '../../base/errors.ts';
import { judgesAnswers, partOf } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { doneText, plainText } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import { hasEffects, isContinuable } from '../../protocol/api/reuse.ts';
import { LABELS_MAX } from '../../state/model/annotations.ts';
import { tableOf } from '../backfill/backfills.ts';
import { RunFolder } from '../folder/run-folder.ts';
import { isAmendable, NOTHING_TO_AMEND, namesOf } from '../model/amendments.ts';
import type { Backend } from '../model/backend.ts';
import { DONE_BEFORE_LABEL } from '../model/earlier.ts';
import type { RunHost } from '../model/host.ts';
import { forwardWarnings } from '../model/host.ts';
import { formerKeyOf, keyOf, keyOfJob } from '../model/identity.ts';
import type { Work } from '../model/work.ts';
import { hasOtherCode, isReplaceable, replacesLastJob } from '../versions/changed-code.ts';
import { historyOf, type Relative, relativesOf } from './relatives.ts';

/** Returns the work with the key of the run that it continues. @throws PolarisError WRONG_STATE, JOB_NOT_FOUND */
export async function findRun(host: RunHost, backend: Backend, work: Work): Promise<Work> {
  const { request, content, key, isAmend } = work;
  const { runs, scope } = backend;
  if (await runs.has(key, request.id)) return work;
  const formerKey = formerKeyOf(request, content, scope?.namespace);
  if (formerKey !== key && (await runs.has(formerKey, request.id))) {
    const isOutdated = scope === null && replacesLastJob(new RunFolder(), formerKey, request);
    return { ...work, key: formerKey, isOutdated };
  }
  if (work.isAgain) return work;
  const unnumbered = await unnumberedRun(host, backend, work);
  if (unnumbered !== null) return unnumbered;

  // Changed code starts such a job anew whatever its fields are, and must do so under the command's own key.
  const relatives = relativesOf(work, scope?.namespace, await runs.candidates(work)).filter(
    ({ job }) => !(hasOtherCode(job, request) && isReplaceable(job, scope === null)),
  );
  const adopt = ({ job }: Relative): Work => ({ ...work, key: keyOfJob(job), adopted: { job: job.id, ownKey: key } });
  const same = relatives.find(isSameJob);
  if (same !== undefined) return adopt(same);
  const removed = [key, formerKey].find((one) => runs.isRemoved(one));
  if (removed !== undefined) return { ...work, key: removed };

  const unfinished = await withoutOtherSteps(
    backend,
    work,
    relatives.filter(({ job }) => isContinuable(job)),
  );
  const [nearest] = unfinished;
  if (nearest === undefined) {
    // The command may have a job with another input. The database of a backfill may know the job.
    if (isAmend && request.name !== 'sql' && work.source === null)
      throw new PolarisError('JOB_NOT_FOUND', NOTHING_TO_AMEND);
    return afterOtherToken(work, relatives);
  }
  if (canAmend(nearest)) {
    const isOnlyTokens = nearest.changes.every(({ kind }) => kind === 'tokens');
    if (isAmend || (isOnlyTokens && (await runs.stoppedAtCredentials(nearest.job)))) return adopt(nearest);
  }
  // A failed job cannot be cancelled, so it stops counting once a later one that is as near has been started in spite of it.
  const isSuperseded = (relative: Relative): boolean =>
    relative.job.state !== 'running' &&
    relatives.some(
      ({ job, changes, isInTheWay }) =>
        isInTheWay && job.createdAt > relative.job.createdAt && changes.length <= relative.changes.length,
    );
  const obstacle = isAmend ? nearest : unfinished.find((relative) => relative.isInTheWay && !isSuperseded(relative));
  if (obstacle !== undefined) throw new PolarisError('WRONG_STATE', refusalText(obstacle));
  const way = canAmend(nearest) ? '; with --amend, only the rows that are left would have run' : '';
  forwardWarnings(host, { warnings: [`${statusText(nearest)}. This is a new job over all rows${way}`] });
  return work;
}

/** Releases up to protocol version 7 passed `{#}` on as text, and a run that they began goes on that way. */
async function unnumberedRun(host: RunHost, { runs, scope }: Backend, work: Work): Promise<Work | null> {
  let request: Work['request'] | undefined;
  try {
    request = work.unnumbered?.();
  } catch (thrown) {
    // Those releases refused such a command.
    if (!(thrown instanceof PolarisError)) throw thrown;
  }
  if (request === undefined) return null;
  const key = keyOf(request, work.content, scope?.namespace);
  if (!runs.isRemoved(key) && !(await runs.has(key, request.id))) return null;
  const warning =
    'the run of this command has passed {#} on as text, and keeps that. For numbers, add --again to run all rows';
  forwardWarnings(host, { warnings: [warning] });
  return { ...work, request, key };
}

/** Commands with `--reuse` that each have had jobs of their own are steps over one file, and none corrects another. */
async function withoutOtherSteps(
  backend: Backend,
  work: Work,
  relatives: readonly Relative[],
): Promise<readonly Relative[]> {
  if (!work.isReuse || relatives.length === 0) return relatives;
  const history = historyOf(
    work,
    (await backend.earlierJobs(work)).jobs.map(({ job }) => job),
  );
  return history.size === 0 ? relatives : relatives.filter(({ job }) => history.has(job.id));
}

/** A token that is fetched for each call must not repeat a finished job in silence. With an input, its rows are compared. */
function afterOtherToken(work: Work, relatives: readonly Relative[]): Work {
  const { job } = relatives.find((one) => one.isInTheWay && one.changes.every(({ kind }) => kind === 'tokens')) ?? {};
  if (job === undefined || job.progress.done === 0 || work.source !== null) return work;
  const labels = { [DONE_BEFORE_LABEL]: `${job.progress.done} by ${job.id}`, ...work.request.labels };
  const warning = `this command has another token, which may be another account, so all points run; job ${job.id} had done ${countOf(job.progress.done)} of them`;
  return { ...work, warning, ...(Object.keys(labels).length < LABELS_MAX && { request: { ...work.request, labels } }) };
}

function isSameJob({ job, wishes, changes }: Relative): boolean {
  if (changes.length > 0) return false;
  if (isContinuable(job)) return wishes.every((wish) => isAmendable(job, wish));
  // Reading all rows once more is what another `expect` or `when` asks for.
  return hasEffects(job) || !wishes.some(judgesAnswers);
}

function canAmend({ job, wishes, isCertain }: Relative): boolean {
  return isCertain && wishes.every((wish) => isAmendable(job, wish));
}

function refusalText(relative: Relative): string {
  const { job, wishes, changes, isCertain } = relative;
  const again = '--again to run all rows in a job of its own';
  const head = `${statusText(relative)}; nothing ran`;
  if (!isCertain) return `${head}. Add --amend with an access token of the role operate, or ${again}`;
  const fixed = namesOf(wishes.filter((wish) => !isAmendable(job, wish)));
  if (fixed.length > 0) {
    return `${head}. Its own command continues it, and --amend cannot change ${plainText(fixed.join(', '))}. Use ${again}`;
  }
  const why = changes.some(({ kind }) => kind === 'tokens') ? ' Another token may be another account.' : '';
  return `${head}.${why} Add --amend to apply the change to the rows that are left, or ${again}`;
}

function statusText({ job, wishes, changes }: Relative): string {
  const fields = plainText(namesOf(changes.length > 0 ? changes : wishes).join(', '));
  return `job ${job.id} is ${descriptionOf(job)}, with ${doneText(job)} done${statementOf(job)}, and this command differs from it in ${fields}`;
}

function descriptionOf(job: JobJson): string {
  if (tableOf(job) === null) return 'unfinished';
  return `an unfinished backfill of ${plainText(String(partOf(job.metadata, ['table'])))}`;
}

function statementOf(job: JobJson): string {
  return tableOf(job) === null ? '' : ` (${plainText([partOf(job.metadata, ['statement'])].flat().join('; '))})`;
}
