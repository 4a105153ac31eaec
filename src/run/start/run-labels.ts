/**
 * Gives a job of `polaris run` the labels of earlier.ts.
 */

import { PolarisError } from '../../base/errors.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { hasEffects, isContinuable } from '../../protocol/api/reuse.ts';
import { LABELS_MAX } from '../../state/model/annotations.ts';
import { isShDash } from '../../worker/jobhost/process/bash-syntax.ts';
import { bashSyntaxOf } from '../../worker/jobhost/process/program-shell.ts';
import type { Invocation } from '../model/backend.ts';
import { type Earlier, FUNCTIONS_LABEL, INPUT_LABEL, PROGRAM_LABEL, SEVERAL_PROGRAMS } from '../model/earlier.ts';
import { forwardWarnings } from '../model/host.ts';
import type { Submission } from '../model/submission.ts';

/** The user's labels come first if there is no room for all. @param earlier the job whose rows are taken over */
export function withOwnLabels(
  invocation: Invocation,
  request: Submission,
  earlier: Earlier | null,
  further: object = {},
): Submission {
  const { source } = invocation.work;
  const program = programLabel(invocation, earlier?.job ?? null);
  const own = {
    ...(source !== null && { [INPUT_LABEL]: source }),
    ...program,
    ...functionsLabel(invocation),
    ...further,
  };
  const room = Math.max(0, LABELS_MAX - Object.keys(request.labels ?? {}).length);
  return { ...request, labels: { ...Object.fromEntries(Object.entries(own).slice(0, room)), ...request.labels } };
}

/** For a job that goes on, perhaps with a script that was repaired. */
export async function renewProgramLabel(invocation: Invocation, job: JobJson): Promise<void> {
  const isKnown = job.labels[PROGRAM_LABEL] !== undefined;
  const hasRoom = job.labels[FUNCTIONS_LABEL] !== undefined || Object.keys(job.labels).length < LABELS_MAX;
  const labels = { ...(isKnown && programLabel(invocation, job)), ...(hasRoom && functionsLabel(invocation)) };
  if (Object.entries(labels).some(([name, value]) => job.labels[name] !== value))
    await invocation.engine.client.label(job.id, { labels });
}

/**
 * An exported function is typed like the command line, so an edit starts a finished run anew. An unfinished run goes on with the
 * repair, and a job with effects is never repeated for an edit. Tells the user which of these happens.
 */
export function isReplacedForFunction({ host, work }: Pick<Invocation, 'host' | 'work'>, job: JobJson): boolean {
  const [former, version] = [job.labels[FUNCTIONS_LABEL], work.functionsVersion];
  if (former === undefined || version === null || former === version || work.isAmend) return false;
  const text = `an exported function has changed since job ${job.id}`;
  const isReplaced = !isContinuable(job) && !hasEffects(job) && work.request.id === undefined;
  const kept = 'and the rows that are done stay as they are; --again runs all rows';
  if (isReplaced || job.progress.done > 0)
    forwardWarnings(host, { warnings: [`${text}, ${isReplaced ? 'so this is a new one' : kept}`] });
  return isReplaced;
}

function functionsLabel({ work }: Invocation): { readonly [FUNCTIONS_LABEL]?: string } {
  return work.functionsVersion === null ? {} : { [FUNCTIONS_LABEL]: work.functionsVersion };
}

/**
 * Releases up to protocol version 7 gave every script to `sh`, and set no label for the input. With dash, their `false &> log` is done.
 *
 * @throws PolarisError WRONG_STATE
 */
export function checkShell({ backend, work }: Pick<Invocation, 'backend' | 'work'>, job: JobJson): void {
  const isEarlier = work.source !== null && job.labels[INPUT_LABEL] === undefined;
  if (!isEarlier || work.isAmend || backend.scope !== null || job.name !== 'exec' || job.progress.done === 0) return;
  const { command = [], shell } = work.request.metadata ?? {};
  const [syntax] = bashSyntaxOf([command].flat().map(String), shell === true);
  if (syntax === undefined || !isShDash()) return;
  throw new PolarisError(
    'WRONG_STATE',
    `an earlier release ran the script of job ${job.id} with dash, which misreads ${plainText(syntax)}, so rows that count as done may be wrong; nothing ran. Add --again to run all rows with bash, or --amend to keep those rows`,
  );
}

/** At the end of a job. Each program has read the script anew, so an edit has reached the rows after it. */
export async function checkProgram({ host, engine, work }: Invocation, job: JobJson): Promise<void> {
  if (work.programVersion === null) return;
  const { programVersion } = await import('../versions/program-version.ts');
  if ((await programVersion(work.request.metadata).catch(() => null)) === work.programVersion) return;
  host.notify({ kind: 'program-edited' });
  if (job.labels[PROGRAM_LABEL] === undefined || hasEffects(job)) return;
  await engine.client.label(job.id, { labels: { [PROGRAM_LABEL]: SEVERAL_PROGRAMS } });
}

/** A job with effects keeps only its last version, since its rows are never run again for an edit. */
function programLabel({ work }: Invocation, before: JobJson | null): { readonly [PROGRAM_LABEL]?: string } {
  const version = work.programVersion;
  if (version === null) return {};
  const former = before?.labels[PROGRAM_LABEL] ?? version;
  const isMixed = before !== null && former !== version && before.progress.done > 0 && !hasEffects(before);
  return { [PROGRAM_LABEL]: isMixed && !work.isAmend ? SEVERAL_PROGRAMS : version };
}
