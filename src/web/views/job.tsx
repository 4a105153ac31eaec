/**
 * One job: its whole range as a bar, what failed, and all that can be done with it.
 */

import type { JSX } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import { avoidedWorkerText } from '../../protocol/api/avoided-workers.ts';
import { backlogText } from '../../protocol/api/backlog-text.ts';
import { endNotes, uncountedFlawTexts } from '../../protocol/api/end-texts.ts';
import { appliesTo } from '../../protocol/api/job-actions.ts';
import type { JobMapJson } from '../../protocol/api/job-map.ts';
import { summaryOf } from '../../protocol/api/job-summary.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { aboutOf, doneRowsText, inputNameOf, shownProgress, unitOf } from '../../protocol/api/point-names.ts';
import { noChangeWarning, sinkName, unwrittenText, withSinkName } from '../../protocol/api/sink-text.ts';
import { spendingText, trialLines } from '../../protocol/api/spending-text.ts';
import { reasonText } from '../../state/model/reasons.ts';
import { useMay } from '../data/access.ts';
import { deleteAction, jobAction, retryAction } from '../data/actions.ts';
import { useEvents } from '../data/events.ts';
import { amend, refresh, refreshSoon, useFeed } from '../data/feeds.ts';
import { hasRunEnded, RUN_BASE } from '../data/local-run.ts';
import type { Query } from '../data/location.ts';
import { linkTo, refine } from '../data/place.ts';
import { REPORT } from '../data/request.ts';
import { warningsOf } from '../data/warnings.ts';
import { Act } from '../parts/act.tsx';
import { Ago } from '../parts/ago.tsx';
import { ask } from '../parts/confirm.tsx';
import { useHasLeader } from '../parts/leader.tsx';
import { Loaded } from '../parts/notes.tsx';
import { JobMark, StateMark } from '../parts/state-mark.tsx';
import { fitted, isWhole, type View } from '../strip/geometry.ts';
import { Legend, StripTable } from '../strip/legend.tsx';
import { Strip } from '../strip/strip.tsx';
import { count, percent, plural, rate } from '../text/numbers.ts';
import { capitalised, jobName, remaining, speed } from '../text/sentences.ts';
import { duration } from '../text/times.ts';
import { confirmDeletion } from './bulk-actions.tsx';
import { DryRunReport } from './dry-run.tsx';
import { Bottleneck } from './job-bottleneck.tsx';
import { Controls } from './job-controls.tsx';
import { Facts, Proof } from './job-facts.tsx';
import { Failures } from './job-failures.tsx';
import { LastOutput } from './job-output.tsx';
import { Partitions } from './job-partitions.tsx';
import { Result } from './job-result.tsx';
import { SpeedChart } from './job-speed.tsx';
import { hasEnded } from './job-state.ts';
import { Tasks } from './job-tasks.tsx';
import { Labels } from './jobs.tsx';

const EVERY_MS = 1_000;
/** Poll interval while the event stream is open. Polling catches what events miss, such as stalled workers. */
const FOLLOWED_EVERY_MS = 5_000;
/** The server's limit on buckets. */
const BUCKETS_MAX = 2_000;
/** The width changes in steps, so that a window that is being resized causes few requests. */
const WIDTH_STEP = 40;

interface JobProps {
  readonly id: string;
  readonly query: Query;
}

export function Job({ id, query }: JobProps): JSX.Element {
  const isFollowed = useEvents(`v1/events?job=${id}&topic=jobs,progress`, (event) => {
    if (event.event === 'job-finished') {
      // Apply the state at once, since the node of a local run stops when its job ends.
      amend<JobJson>(`v1/jobs/${id}`, (job) => ({ ...job, state: event.state }));
      return refresh();
    }
    if (event.event !== 'job-progress') return refreshSoon();
    const { state, progress } = event;
    amend<JobJson>(`v1/jobs/${id}`, (job) => ({ ...job, state, progress }));
    refreshSoon(`v1/jobs/${id}/map`);
  });
  const everyMs = isFollowed ? FOLLOWED_EVERY_MS : EVERY_MS;
  const answer = useFeed<JobJson>(`v1/jobs/${id}`, everyMs);
  return (
    <Loaded answer={answer}>
      {(job) => {
        if (job.deleted === true) return <Deleted job={job} />;
        return job.options.dryRun ? <Tried job={job} /> : <Known job={job} query={query} everyMs={everyMs} />;
      }}
    </Loaded>
  );
}

/** True if the page learned of a local run's end only from an event, so that its other data predates the end. */
function isOutdated(job: JobJson): boolean {
  return hasRunEnded() && hasEnded(job) && job.finishedAt === null;
}

function Deleted({ job }: { readonly job: JobJson }): JSX.Element {
  return (
    <>
      <h1>
        Job <code>{job.id}</code>
      </h1>
      <p>
        <StateMark state={job.state} /> It was deleted, and the cluster keeps only its end state.
      </p>
    </>
  );
}

/** The page of a dry run, which has neither progress nor a proof. */
function Tried({ job }: { readonly job: JobJson }): JSX.Element {
  return (
    <>
      <Head job={job} />
      <div class="columns">
        {isOutdated(job) ? null : <DryRunReport job={job} />}
        <Facts job={job} />
      </div>
    </>
  );
}

interface KnownProps {
  readonly job: JobJson;
  readonly query: Query;
  readonly everyMs: number;
}

function Known({ job, query, everyMs }: KnownProps): JSX.Element {
  const [buckets, setBuckets] = useState<number | null>(null);
  const whole = { from: job.start, to: job.end };
  const view = viewOf(query, whole);
  const map = useMap(buckets === null ? null : mapPath(job, view, buckets), everyMs);
  const show = (part: View): void => {
    const isAll = isWhole(part, whole);
    refine(['jobs', job.id], { from: isAll ? null : String(part.from), to: isAll ? null : String(part.to) });
  };
  return (
    <>
      <Head job={job} />
      {warningsOf(job.id).map((warning) => (
        <p key={warning} class="note" role="status">
          <strong>Warning:</strong> {warning}
        </p>
      ))}
      {(job.asideWorkers ?? []).map((one) => (
        <p key={one.worker} class="note" role="status">
          <strong>Worker</strong> {avoidedWorkerText(one)}
        </p>
      ))}
      {job.state === 'running' ? <Bottleneck key={job.id} id={job.id} /> : null}
      <Spending job={job} />
      {isOutdated(job) ? (
        <p class="quiet">What follows is from before the end, and may lack the last {unitOf(job)}s.</p>
      ) : (
        <Figures job={job} />
      )}
      {job.start === job.end ? null : (
        <section aria-label="Range">
          <Strip
            unit={unitOf(job)}
            map={map}
            whole={whole}
            view={view}
            {...(REPORT === null ? { onView: show } : {})}
            onWidth={(width) => setBuckets(bucketsFor(width))}
          />
          {map === null ? null : (
            <>
              <Legend job={job} map={map} />
              <StripTable unit={unitOf(job)} map={map} />
              {map.speeds === undefined ? null : <SpeedChart speeds={map.speeds} />}
            </>
          )}
        </section>
      )}
      <div class="columns">
        <div>
          {map === null ? null : <Failures job={job} map={map} onShow={show} />}
          {job.state === 'done' ? <Proof job={job} /> : null}
          {map === null || isOutdated(job) ? null : <Tasks unit={unitOf(job)} map={map} onShow={show} />}
          <Partitions job={job} />
          <LastOutput job={job} />
          <Result job={job} />
        </div>
        <div>
          {hasEnded(job) ? null : <Controls job={job} />}
          <Facts job={job} />
        </div>
      </div>
    </>
  );
}

/** Polls the map. Without a leader it has no tasks, since their workers may be gone. */
function useMap(path: string | null, everyMs: number): JobMapJson | null {
  const { data, error } = useFeed<JobMapJson>(path, everyMs);
  // Keep the last map, since a node that is gone cannot send one for another width or zoom.
  const last = useRef(data);
  if (error === null || data !== null) last.current = data;
  const map = last.current;
  const hasLeader = useHasLeader();
  return useMemo(() => (map === null || hasLeader ? map : withoutTasks(map)), [map, hasLeader]);
}

function withoutTasks(map: JobMapJson): JobMapJson {
  return { ...map, leased: map.leased.map(() => 0), tasks: [], taskCount: 0 };
}

function bucketsFor(width: number): number {
  return Math.min(BUCKETS_MAX, Math.max(WIDTH_STEP, Math.floor(width / WIDTH_STEP) * WIDTH_STEP));
}

/** A report has one map, of the whole range. */
function mapPath({ id }: Pick<JobJson, 'id'>, view: View, buckets: number): string {
  if (REPORT !== null) return `v1/jobs/${id}/map`;
  return `v1/jobs/${id}/map?start=${view.from}&end=${view.to}&buckets=${buckets}`;
}

function viewOf({ from, to }: Query, whole: View): View {
  const part = { from: Number(from ?? whole.from), to: Number(to ?? whole.to) };
  return part.from < part.to ? fitted(part, whole) : whole;
}

function Head({ job }: { readonly job: JobJson }): JSX.Element {
  const may = useMay();
  const summary = summaryOf(job);
  const inputName = inputNameOf(job);
  const { dryRun } = job.options;
  const cancel = (): Promise<boolean> =>
    ask({
      title: 'Cancel this job?',
      text: 'Its tasks stop. What is done stays done, and the job cannot be resumed.',
      yes: 'Cancel the job',
    });
  return (
    <header class="job-head">
      <div>
        {REPORT === null ? (
          <p class="crumb">
            <a href={linkTo(['jobs'])}>Jobs</a>
          </p>
        ) : null}
        <h1>
          <span class={job.title === null && summary !== null ? 'does-title' : ''}>{jobName(job)}</span>{' '}
          <JobMark job={job} />
        </h1>
        {job.title === null ? null : <code class="does whole">{summary}</code>}
        {inputName === null || summary?.includes(inputName) ? null : <p class="quiet">for the rows of {inputName}</p>}
        <p class="quiet">
          {jobName(job) === job.name ? '' : `${job.name}, `}
          <code>{job.id}</code>, submitted <Ago at={job.createdAt} />
          {job.run > 1 ? `, run ${job.run}` : ''}
          {job.acknowledgedAt === undefined ? '' : ', acknowledged'} <Labels labels={job.labels} query={{}} />
        </p>
        {job.reason === null ? null : <p class="reason">{capitalised(withSinkName(job, reasonText(job.reason)))}</p>}
      </div>
      <div class="buttons">
        {job.awaitsApproval ? <Act action={jobAction('Approve', 'approve', job)} style="main" /> : null}
        {job.state === 'paused' && !job.awaitsApproval ? (
          <Act action={jobAction('Resume', 'resume', job)} style="main" />
        ) : null}
        {job.state === 'running' || job.state === 'pending' ? <Act action={jobAction('Pause', 'pause', job)} /> : null}
        {hasEnded(job) ? null : <Act action={jobAction('Cancel', 'cancel', job)} confirm={cancel} style="quiet" />}
        {appliesTo('retry', job) && !dryRun ? (
          <Act action={retryAction('Retry what failed', job)} style="main" />
        ) : null}
        {hasEnded(job) && RUN_BASE === null ? (
          <Act action={deleteAction(job)} confirm={() => confirmDeletion(1)} style="quiet" />
        ) : null}
        {may('submit') ? (
          <a class="button" href={linkTo(['submit'], { from: job.id })}>
            {dryRun ? 'Open in the form' : 'Run again with changes'}
          </a>
        ) : null}
      </div>
    </header>
  );
}

/** The outcome of a trial, or else what the job has spent. */
function Spending({ job }: { readonly job: JobJson }): JSX.Element {
  const spent = spendingText(job);
  return (
    <>
      {job.trial === undefined ? null : (
        <p class="note" role="status">
          {trialLines(job, duration).join(' ')}
        </p>
      )}
      {spent === null || job.trial !== undefined ? null : <p>Spent: {spent}.</p>}
      {[
        ...uncountedFlawTexts(job).map((text) => `Not verified: ${text}`),
        ...endNotes({ ...job, endedEarly: undefined }),
      ].map((text) => (
        <p key={text} class="reason">
          {capitalised(text)}
        </p>
      ))}
      {job.limitWarning === undefined ? null : <p class="reason">{capitalised(job.limitWarning)}</p>}
    </>
  );
}

function Backlog({ job }: { readonly job: JobJson }): JSX.Element | null {
  if (job.backlog === undefined) return null;
  return (
    <div>
      <dt>Waits for</dt>
      <dd>{job.partitions === undefined ? 'Master' : 'Partitions'}</dd>
      <dd class="quiet">{backlogText(job)}</dd>
    </div>
  );
}

/** The job's headline figures, such as progress, speed and time left. */
function Figures({ job }: { readonly job: JobJson }): JSX.Element {
  const { total, done, uncertain, failed, leased, lagRows, lagMs = 0 } = shownProgress(job);
  const took =
    job.startedAt === null || job.finishedAt === null
      ? null
      : (Date.parse(job.finishedAt) - Date.parse(job.startedAt)) / 1_000;
  const isAdvancing = useHasLeader() && job.state === 'running';
  const now = speed(job.rows ?? job.progress);
  const left = isAdvancing ? remaining(job) : null;
  const changed = job.sink?.changed ?? null;
  const unwritten = job.sink?.details?.isUnwrittenUnknown ? null : (job.sink?.unwritten ?? 0);
  const [failures, unit] =
    failed > 0 ? [failed, job.rows ? 'row' : unitOf(job)] : [job.partitions?.failed ?? 0, 'partition'];
  return (
    <dl class="figures">
      <div class="first">
        <dt>Done</dt>
        <dd>{percent(done + uncertain, total)}</dd>
        <dd class="quiet">
          {job.rows ? doneRowsText(job.rows) : `${count(done + uncertain)} of ${plural(total, unitOf(job))}`}
        </dd>
      </div>
      {!isAdvancing || (job.backlog !== undefined && leased === 0) ? null : (
        <div>
          <dt>Speed</dt>
          <dd>{now ?? '–'}</dd>
          <dd class="quiet">{now === null ? 'measuring' : `${aboutOf(job)}${count(leased)} in progress`}</dd>
        </div>
      )}
      {lagRows === undefined || hasEnded(job) ? null : (
        <div>
          <dt>Behind</dt>
          <dd>{count(lagRows)}</dd>
          <dd class="quiet">{lagRows === 0 ? 'rows' : `rows, for ${duration(lagMs / 1_000)}`}</dd>
        </div>
      )}
      {left === null ? null : (
        <div>
          <dt>Left</dt>
          <dd>{left.replace(/ left$/, '')}</dd>
          <dd class="quiet">at this speed</dd>
        </div>
      )}
      <Backlog job={job} />
      {took === null ? null : (
        <div>
          <dt>Took</dt>
          <dd>{duration(took)}</dd>
          <dd class="quiet">{took > 0 ? rate((done + uncertain) / took) : ''}</dd>
        </div>
      )}
      {changed === null ? null : (
        <div class={noChangeWarning(job) === null ? '' : 'bad'}>
          <dt>Rows changed</dt>
          <dd>{count(changed)}</dd>
          <dd class="quiet">{job.sink?.confirmedAt === null ? 'so far' : `confirmed by the ${sinkName(job)}`}</dd>
          {unwritten !== 0 ? <dd class="quiet">{unwrittenText(unwritten)}</dd> : null}
        </div>
      )}
      <div class={failures > 0 ? 'bad' : ''}>
        <dt>Failed</dt>
        <dd>{`${failed > 0 ? aboutOf(job) : ''}${count(failures)}`}</dd>
        <dd class="quiet">{failures === 0 ? 'nothing to retry' : plural(failures, unit).replace(/^\S+ /, '')}</dd>
      </div>
    </dl>
  );
}
