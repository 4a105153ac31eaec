/**
 * polaris job show ID
 */

import { PolarisError } from '../../base/errors.ts';
import { rangeText } from '../../base/text/range-text.ts';
import { avoidedWorkerText } from '../../protocol/api/avoided-workers.ts';
import { backlogText } from '../../protocol/api/backlog-text.ts';
import { codeChangeText, shortVersion } from '../../protocol/api/code.ts';
import { earlyEndText } from '../../protocol/api/early-end-text.ts';
import { undeliveredText } from '../../protocol/api/job-findings.ts';
import { summaryOf } from '../../protocol/api/job-summary.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText, pointsOf } from '../../protocol/api/message-text.ts';
import type { PartitionJson, PartitionSummaryJson } from '../../protocol/api/partitions.ts';
import { aboutOf, doneRowsText, pointUnitOf, shownProgress } from '../../protocol/api/point-names.ts';
import { renderSettings } from '../../protocol/api/settings-text.ts';
import { changedText, newRowsTexts, noChangeWarning, sinkName } from '../../protocol/api/sink-text.ts';
import { spendingText } from '../../protocol/api/spending-text.ts';
import { ANSWER_OPTIONS, type CliCommand, clientOf, JOB_ID, positionalOf, wantsJson } from '../terminal/command.ts';
import { flawFields } from '../terminal/end-lines.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import { type CliClient, type CliIo, colours, hint, withHintedReason } from '../terminal/io.ts';
import { errorsText, nextSteps, trialText } from '../terminal/job-explanation.ts';
import {
  type Field,
  percentOf,
  renderCode,
  renderFields,
  renderJson,
  renderLabels,
  renderLag,
  renderMetadata,
  renderRate,
  renderSeconds,
  renderState,
} from '../terminal/render.ts';
import { renderBytes } from '../terminal/transfer-progress.ts';
import { lineRenderer } from './job-logs.ts';

const LINES_SHOWN = 10;

export const jobShow: CliCommand = {
  command: 'show <id>',
  describe: 'Show one job: what it does, its progress, options and errors',
  operands: { id: JOB_ID },
  options: ANSWER_OPTIONS,
  async run(io, args) {
    const client = await clientOf(io, args);
    const job = await client.show(positionalOf(args, 'id'));
    if (wantsJson(args)) {
      io.stdout.write(renderJson(job));
      return 0;
    }
    io.stdout.write(renderFields(fieldsOf(withHintedReason(io, job), colours(io, io.stdout))));
    if (job.partitions !== undefined)
      io.stdout.write(`\n${renderFitted(io.stdout, PARTITION_COLUMNS, await client.partitions(job.id))}`);
    if (job.deleted === true) return 0;
    await showOutput(io, client, job.id);
    // A pending job gets no advice, since it may wait for a job that runs normally.
    const explanation =
      trialText(job) + (await errorsText(client, job)) + (job.state === 'pending' ? '' : nextSteps(io, job));
    if (explanation !== '') io.stdout.write(`\n${explanation}`);
    return 0;
  },
};

const PARTITION_COLUMNS: readonly Column<PartitionJson>[] = [
  { title: 'partition' },
  { title: 'owner', cutTo: 16 },
  { title: 'position' },
  { title: 'lag', cell: ({ lagRows }) => lagRows },
  { title: 'keys' },
  {
    title: 'error',
    cell: ({ failure }) => failure?.error,
    cutTo: 24,
    isOptional: true,
  },
];

function partitionFields({ count, failed, position, keys, skippedRows }: PartitionSummaryJson): Field[] {
  return [
    ['partitions', failed === 0 ? count : `${count}, of which ${failed} failed`],
    ['applied', `the rows below ${position}`],
    ['keys', keys],
    ['skipped', skippedRows],
  ];
}

function sinkFields(job: JobJson): readonly Field[] {
  const { sink } = job;
  if (sink === undefined) return [];
  const effect = noChangeWarning(job) ?? changedText(sink);
  const lost = sink.lostPoints === 0 ? '' : `; it had lost ${pointsOf(sink.lostPoints)}`;
  return [
    ['effect', effect],
    ['next key', sink.details?.nextKey === undefined ? null : plainText(sink.details.nextKey)],
    ...newRowsTexts(sink).map((text) => ['new rows', plainText(text)] as const),
    [sinkName(job), `${sink.confirmedAt === null ? 'not confirmed' : `confirmed at ${sink.confirmedAt}`}${lost}`],
  ];
}

/** Prints the last lines that the job's tasks printed. */
async function showOutput(io: CliIo, client: CliClient, id: string): Promise<void> {
  const lines: string[] = [];
  const render = lineRenderer(colours(io, io.stdout));
  try {
    for await (const line of client.logs(id, { tail: LINES_SHOWN })) lines.push(`${render(line)}\n`);
  } catch (thrown) {
    // The rest is shown already, and an unreadable log must not fail the command.
    if (!(thrown instanceof PolarisError)) throw thrown;
  }
  if (lines.length > 0) io.stdout.write(hint(io, `\nlast lines of: polaris job logs ${id}\n`) + lines.join(''));
}

/** Options that cannot change after the submit; the others are shown as controls. */
function fixedOptions({ options, controls, partitions }: JobJson): object {
  const {
    at,
    onDoneFormat,
    notifyPauses = null,
    requires = [],
    dryRun,
    skipFailed,
    resultMaxAgeMs,
    resultMaxBytes,
    backoffMs,
    backoffMaxMs,
    ...fixed
  } = options;
  const keyed = partitions === undefined ? {} : { skipFailed, resultMaxAgeMs, resultMaxBytes };
  const own = Object.entries(fixed).filter(([name]) => !Object.hasOwn(controls, name));
  const format = options.onDone === null ? {} : { onDoneFormat, notifyPauses };
  const rare = { ...(requires.length > 0 && { requires: requires.join() }), ...(dryRun && { dryRun }) };
  return {
    ...Object.fromEntries(own),
    ...format,
    ...keyed,
    ...rare,
    ...(backoffMs && { backoffMs }),
    ...(backoffMaxMs && { backoffMaxMs }),
    at: at === null ? null : new Date(at).toISOString(),
  };
}

/** Lists the code versions that have run points only if one differs from the job's current code. */
function codeFields({ code, versions = [], codeChange }: JobJson): readonly Field[] {
  const isPlain = versions.every((version) => version === code?.version);
  const where = versions.length > 1 ? '; job verify has their ranges' : '';
  return [
    ['code', code && renderCode(code)],
    ['ran', isPlain ? null : `by code ${versions.map(shortVersion).join(', ')}${where}`],
    ['changed', codeChange && codeChangeText(codeChange)],
  ];
}

function fieldsOf(job: JobJson, coloured: boolean): readonly Field[] {
  const progress = shownProgress(job);
  const counted = (count: number): string => `${count > 0 ? aboutOf(job) : ''}${count}`;
  const { input, stream } = job;
  if (job.deleted === true) {
    return [
      ['id', job.id],
      ['state', renderState(job, coloured)],
      ['reason', plainText(job.reason ?? '-')],
    ];
  }
  return [
    ['id', job.id],
    ['name', plainText(job.name)],
    ...codeFields(job),
    ['does', summaryOf(job)],
    ['title', job.title === null ? null : plainText(job.title)],
    ['labels', plainText(renderLabels(job.labels)) || null],
    ['range', job.awaitsPlan ? 'planned when it starts' : rangeText(job.start, job.end)],
    ['points', job.points],
    ['input', input && `${input.dataset ?? 'planned'}: ${input.handle.rows} rows, ${renderBytes(input.handle.bytes)}`],
    ['input', stream && `stream ${stream.name}, ${stream.sealed ? 'sealed' : 'to which rows can still come'}`],
    ['reused', job.reused && `${pointsOf(job.reused.points)} of job ${job.reused.job}`],
    ['continued by', job.continuedBy],
    ['state', renderState(job, coloured)],
    ['run', job.run],
    ['reason', plainText(job.reason ?? '-')],
    ['notice', job.undelivered && plainText(undeliveredText(job.undelivered))],
    ...(job.asideWorkers ?? []).map((one) => ['worker', plainText(avoidedWorkerText(one))] as const),
    ['seen', job.acknowledgedAt && `acknowledged at ${job.acknowledgedAt}`],
    [
      'progress',
      job.options.dryRun
        ? `none of ${progress.total}: a dry run works no point`
        : `${percentOf(job)}${job.rows ? `, ${doneRowsText(job.rows)}` : ` of ${progress.total}`}`,
    ],
    ['done', counted(job.options.dryRun ? 0 : progress.done)],
    ['leased', counted(progress.leased)],
    ['pending', counted(progress.pending)],
    ['failed', counted(progress.failed)],
    ['skipped', job.progress.skipped && `${job.progress.skipped} of the failed`],
    ['uncertain', progress.uncertain],
    ['reexecuted', `${progress.reexecuted}${pointUnitOf(job)}`],
    ['lag', progress.lagRows === undefined ? null : renderLag(progress)],
    ...(job.partitions === undefined ? [] : partitionFields(job.partitions)),
    ...sinkFields(job),
    ['end', job.endedEarly && earlyEndText(job.endedEarly)],
    ...flawFields(job),
    ['spent', spendingText(job)],
    ['warning', job.limitWarning],
    ['rate', renderRate(job)],
    ['bottleneck', job.bottleneck && plainText(job.bottleneck.advice)],
    ['backlog', backlogText(job)],
    ['eta', renderSeconds(progress.etaSeconds)],
    ['created', job.createdAt],
    ['started', job.startedAt ?? '-'],
    ['finished', job.finishedAt ?? '-'],
    ['controls', renderSettings(job.controls)],
    ['options', plainText(renderSettings(fixedOptions(job)))],
    ['metadata', renderMetadata(job.metadata)],
  ];
}
