/**
 * polaris job show ID
 */

import { PolarisError } from '../../base/errors.ts';
import { rangeText } from '../../base/range-text.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import { asideText } from '../../protocol/api/aside-workers.ts';
import { codeChangeText, shortVersion } from '../../protocol/api/code.ts';
import { undeliveredText } from '../../protocol/api/job-findings.ts';
import { summaryOf } from '../../protocol/api/job-summary.ts';
import type { InputJson, JobJson } from '../../protocol/api/jobs.ts';
import { plainText, pointsOf } from '../../protocol/api/message-text.ts';
import type { PartitionJson, PartitionSummaryJson } from '../../protocol/api/partitions.ts';
import { aboutOf, doneRowsText, pointUnitOf, shownProgress } from '../../protocol/api/point-names.ts';
import { renderSettings } from '../../protocol/api/settings-text.ts';
import { changedText, newRowsTexts, noChangeWarning, sinkName } from '../../protocol/api/sink-text.ts';
import { spendingText } from '../../protocol/api/spending-text.ts';
import {
  type CliCommand,
  clientOf,
  JOB_ID,
  outputOption,
  positionalOf,
  settingOptions,
  wantsJson,
} from '../terminal/command.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import { type CliClient, type CliIo, colours, hint, withHintedReason } from '../terminal/io.ts';
import { errorsText, nextSteps, trialText } from '../terminal/job-explanation.ts';
import {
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
  build: (parser) => parser.positional('id', JOB_ID).options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
  async run(io, args) {
    const client = await clientOf(io, args);
    const job = await client.show(positionalOf(args, 'id'));
    if (wantsJson(args)) {
      io.stdout.write(renderJson(job));
      return 0;
    }
    io.stdout.write(renderFields(fieldsOf(withHintedReason(io, job), colours(io, io.stdout))));
    if (job.partitions !== undefined) await showPartitions(io, client, job.id);
    if (job.deleted === true) return 0;
    await showOutput(io, client, job.id);
    // A pending job may wait for one that runs as it should.
    const explanation =
      trialText(job) + (await errorsText(client, job)) + (job.state === 'pending' ? '' : nextSteps(io, job));
    if (explanation !== '') io.stdout.write(`\n${explanation}`);
    return 0;
  },
};

const PARTITION_COLUMNS: readonly Column<PartitionJson>[] = [
  { title: 'partition', cell: ({ partition }) => String(partition) },
  { title: 'owner', cell: ({ owner }) => owner ?? '-', cutTo: 16 },
  { title: 'position', cell: ({ position }) => String(position) },
  { title: 'lag', cell: ({ lagRows }) => String(lagRows) },
  { title: 'keys', cell: ({ keys }) => String(keys) },
];
const FAILURE: Column<PartitionJson> = { title: 'error', cell: ({ failure }) => failure?.error ?? '-', cutTo: 24 };

async function showPartitions(io: CliIo, client: CliClient, id: string): Promise<void> {
  const partitions = await client.partitions(id);
  const columns = partitions.some(({ failure }) => failure !== null)
    ? [...PARTITION_COLUMNS, FAILURE]
    : PARTITION_COLUMNS;
  io.stdout.write(`\n${renderFitted(io.stdout, columns, partitions)}`);
}

function partitionFields({ count, failed, position, keys, skippedRows }: PartitionSummaryJson): [string, string][] {
  return [
    ['partitions', failed === 0 ? String(count) : `${count}, of which ${failed} failed`],
    ['applied', `the rows below ${position}`],
    ['keys', String(keys)],
    ['skipped', String(skippedRows)],
  ];
}

function sinkFields(job: JobJson): readonly (readonly [string, string])[] {
  const { sink } = job;
  if (sink === undefined) return [];
  const effect = noChangeWarning(job) ?? changedText(sink);
  const lost = sink.lostPoints === 0 ? '' : `; it had lost ${pointsOf(sink.lostPoints)}`;
  return [
    ...(effect === null ? [] : [['effect', effect] as const]),
    ...(sink.details?.nextKey === undefined ? [] : [['next key', plainText(sink.details.nextKey)] as const]),
    ...newRowsTexts(sink).map((text) => ['new rows', plainText(text)] as const),
    [sinkName(job), `${sink.confirmedAt === null ? 'not confirmed' : `confirmed at ${sink.confirmedAt}`}${lost}`],
  ];
}

function spendingFields(job: JobJson): readonly (readonly [string, string])[] {
  const spent = spendingText(job);
  return [
    ...(spent === null ? [] : [['spent', spent] as const]),
    ...(job.limitWarning === undefined ? [] : [['warning', job.limitWarning] as const]),
  ];
}

/** The last lines that its tasks printed. */
async function showOutput(io: CliIo, client: CliClient, id: string): Promise<void> {
  const lines: string[] = [];
  const render = lineRenderer(colours(io, io.stdout));
  try {
    for await (const line of client.logs(id, { tail: LINES_SHOWN })) lines.push(`${render(line)}\n`);
  } catch (thrown) {
    // An older node stores no output, and the rest is shown already.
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
    ...others
  } = options;
  const { backoffMs, backoffMaxMs, ...fixed } = others;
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

/** The versions that have run points are named unless they are just that of its code. */
function codeFields({ code, versions = [], codeChange }: JobJson): readonly (readonly [string, string])[] {
  const isPlain = versions.every((version) => version === code?.version);
  const where = versions.length > 1 ? '; job verify has their ranges' : '';
  return [
    ...(code === undefined ? [] : [['code', renderCode(code)] as const]),
    ...(isPlain ? [] : [['ran', `by code ${versions.map(shortVersion).join(', ')}${where}`] as const]),
    ...(codeChange === undefined ? [] : [['changed', codeChangeText(codeChange)] as const]),
  ];
}

function inputField({ dataset, handle }: InputJson): readonly [string, string] {
  return ['input', `${dataset ?? 'planned'}: ${handle.rows} rows, ${renderBytes(handle.bytes)}`];
}

function streamField({ name, sealed }: NonNullable<JobJson['stream']>): readonly [string, string] {
  return ['input', `stream ${name}, ${sealed ? 'sealed' : 'to which rows can still come'}`];
}

function fieldsOf(job: JobJson, coloured: boolean): readonly (readonly [string, string])[] {
  const progress = shownProgress(job);
  const counted = (count: number): string => `${count > 0 ? aboutOf(job) : ''}${count}`;
  const summary = summaryOf(job);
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
    ...(summary === null ? [] : [['does', summary] as const]),
    ...(job.title === null ? [] : [['title', plainText(job.title)] as const]),
    ...(Object.keys(job.labels).length === 0 ? [] : [['labels', plainText(renderLabels(job.labels))] as const]),
    ['range', job.awaitsPlan ? 'planned when it starts' : rangeText(job.start, job.end)],
    ...(job.points === undefined ? [] : [['points', job.points] as const]),
    ...(job.input === null ? [] : [inputField(job.input)]),
    ...(job.stream === undefined ? [] : [streamField(job.stream)]),
    ...(job.reused === undefined
      ? []
      : [['reused', `${pointsOf(job.reused.points)} of job ${job.reused.job}`] as const]),
    ...(job.continuedBy === undefined ? [] : [['continued by', job.continuedBy] as const]),
    ['state', renderState(job, coloured)],
    ['run', String(job.run)],
    ['reason', plainText(job.reason ?? '-')],
    ...(job.undelivered === undefined ? [] : [['notice', plainText(undeliveredText(job.undelivered))] as const]),
    ...(job.asideWorkers ?? []).map((one) => ['worker', plainText(asideText(one))] as const),
    ...(job.acknowledgedAt === undefined ? [] : [['seen', `acknowledged at ${job.acknowledgedAt}`] as const]),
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
    ['uncertain', String(progress.uncertain)],
    ['reexecuted', `${progress.reexecuted}${pointUnitOf(job)}`],
    ...(progress.lagRows === undefined ? [] : [['lag', renderLag(progress)] as const]),
    ...(job.partitions === undefined ? [] : partitionFields(job.partitions)),
    ...sinkFields(job),
    ...spendingFields(job),
    ['rate', renderRate(job)],
    ['eta', renderSeconds(progress.etaSeconds)],
    ['created', job.createdAt],
    ['started', job.startedAt ?? '-'],
    ['finished', job.finishedAt ?? '-'],
    ['controls', renderSettings(job.controls)],
    ['options', plainText(renderSettings(fixedOptions(job)))],
    ['metadata', renderMetadata(job.metadata)],
  ];
}
