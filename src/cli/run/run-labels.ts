/**
 * Gives a job of `polaris run` the labels of earlier.ts.
 */
import type { JobJson } from '../../api/jobs.ts';
import { hasEffects } from '../../api/reuse.ts';
import { PolarisError } from '../../base/errors.ts';
import { isShDash } from '../../jobhost/process/bash-syntax.ts';
import { bashSyntaxOf } from '../../jobhost/process/program-shell.ts';
import { LABELS_MAX } from '../../state/model/annotations.ts';
import type { Submission } from '../job/job-request.ts';
import { plainText } from '../terminal/render.ts';
import { printWarnings } from '../terminal/warnings.ts';
import { type Earlier, INPUT_LABEL, PROGRAM_LABEL, SEVERAL_PROGRAMS } from './earlier.ts';
import type { Call } from './place.ts';

/** The user's labels come first if there is no room for all. @param earlier the job whose rows are taken over */
export function withOwnLabels(
  call: Call,
  request: Submission,
  earlier: Earlier | null,
  further: object = {},
): Submission {
  const { source } = call.work;
  const program = programLabel(call, earlier?.job ?? null);
  const own = { ...(source !== null && { [INPUT_LABEL]: source }), ...program, ...further };
  const room = Math.max(0, LABELS_MAX - Object.keys(request.labels ?? {}).length);
  return { ...request, labels: { ...Object.fromEntries(Object.entries(own).slice(0, room)), ...request.labels } };
}

/** For a job that goes on, perhaps with a script that was repaired. */
export async function renewProgramLabel(call: Call, job: JobJson): Promise<void> {
  const labels = programLabel(call, job);
  const isKnown = job.labels[PROGRAM_LABEL] !== undefined;
  if (isKnown && labels[PROGRAM_LABEL] !== job.labels[PROGRAM_LABEL])
    await call.engine.client.label(job.id, { labels });
}

/**
 * Releases up to protocol version 7 gave every script to `sh`, and set no label for the input. With dash, their `false &> log` is done.
 *
 * @throws PolarisError WRONG_STATE
 */
export function checkShell({ place, work }: Pick<Call, 'place' | 'work'>, job: JobJson): void {
  const isEarlier = work.source !== null && job.labels[INPUT_LABEL] === undefined;
  if (!isEarlier || work.isAmend || place.scope !== null || job.name !== 'exec' || job.progress.done === 0) return;
  const { command = [], shell } = work.request.metadata ?? {};
  const [syntax] = bashSyntaxOf([command].flat().map(String), shell === true);
  if (syntax === undefined || !isShDash()) return;
  throw new PolarisError(
    'WRONG_STATE',
    `an earlier release ran the script of job ${job.id} with dash, which misreads ${plainText(syntax)}, so rows that count as done may be wrong; nothing ran. Add --again to run all rows with bash, or --amend to keep those rows`,
  );
}

/** At the end of a job. Each program has read the script anew, so an edit has reached the rows after it. */
export async function checkProgram({ io, engine, work }: Call, job: JobJson): Promise<void> {
  if (work.programVersion === null) return;
  const { programVersion } = await import('./program-version.ts');
  if ((await programVersion(work.request.metadata).catch(() => null)) === work.programVersion) return;
  printWarnings(io, { warnings: ['the program was edited while the job ran, so its rows may be of two versions'] });
  if (job.labels[PROGRAM_LABEL] === undefined || hasEffects(job)) return;
  await engine.client.label(job.id, { labels: { [PROGRAM_LABEL]: SEVERAL_PROGRAMS } });
}

/** A job with effects keeps only its last version, since its rows are never run again for an edit. */
function programLabel({ work }: Call, before: JobJson | null): { readonly [PROGRAM_LABEL]?: string } {
  const version = work.programVersion;
  if (version === null) return {};
  const former = before?.labels[PROGRAM_LABEL] ?? version;
  const isMixed = before !== null && former !== version && before.progress.done > 0 && !hasEffects(before);
  return { [PROGRAM_LABEL]: isMixed && !work.isAmend ? SEVERAL_PROGRAMS : version };
}
