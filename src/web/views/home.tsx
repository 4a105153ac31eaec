/**
 * The home page: the cluster in one sentence, then what runs or has run last, and what needs an operator.
 */

import type { JSX } from 'preact';
import { withOptions } from '../../base/text/shell.ts';
import type { ClusterStatus } from '../../protocol/api/cluster.ts';
import type { Finding } from '../../protocol/api/findings.ts';
import type { FailuresJson, JobJson } from '../../protocol/api/jobs.ts';
import type { OverviewJson } from '../../protocol/api/overview.ts';
import { reasonText } from '../../state/model/reasons.ts';
import { useMay } from '../data/access.ts';
import { type Action, drainAction, jobAction, originOptions, retryAction } from '../data/actions.ts';
import { type Page, useFeed } from '../data/feeds.ts';
import { linkTo } from '../data/place.ts';
import { Act, CopiedCommand, useOrigin } from '../parts/act.tsx';
import { Ago } from '../parts/ago.tsx';
import { useHasLeader } from '../parts/leader.tsx';
import { Empty, Loaded } from '../parts/notes.tsx';
import { Progress } from '../parts/progress.tsx';
import { JobMark } from '../parts/state-mark.tsx';
import { jobName, nodesSentence, outlook, workSentence } from '../text/sentences.ts';

const EVERY_MS = 2_000;
/** Only a few jobs are shown, since the list of jobs has a page of its own. */
const RUNNING_SHOWN = 3;
const LATEST_SHOWN = 8;
/** Only this many findings show the first error of their job, since each takes a request. */
const ERRORS_SHOWN = 10;
/** Errors are polled since a retry can replace one without a change of its finding. */
const ERRORS_EVERY_MS = 5_000;

export function Home(): JSX.Element {
  const cluster = useFeed<ClusterStatus>('v1/cluster', EVERY_MS);
  const overview = useFeed<OverviewJson>('v1/overview', EVERY_MS);
  return (
    <Loaded answer={cluster}>
      {(status) => (
        <Loaded answer={overview}>
          {({ jobs, findings }) => (
            <>
              <h1 class="sentence">
                {nodesSentence(status)}; {workSentence(jobs.running, findings.length)}.
              </h1>
              {jobs.running > 0 ? <Running count={jobs.running} /> : null}
              {findings.length > 0 ? <Findings findings={findings} /> : null}
              {jobs.running === 0 && hasAny(jobs) ? <Latest /> : null}
              {findings.length === 0 && !hasAny(jobs) ? <FirstJob /> : null}
            </>
          )}
        </Loaded>
      )}
    </Loaded>
  );
}

function hasAny(jobs: OverviewJson['jobs']): boolean {
  return Object.values(jobs).some((count) => count > 0);
}

/** Lists the first of the running jobs that the headline counts. */
function Running({ count }: { readonly count: number }): JSX.Element {
  const { data } = useFeed<{ readonly jobs: readonly JobJson[] }>(
    `v1/jobs?state=running&limit=${RUNNING_SHOWN}`,
    EVERY_MS,
  );
  const hasLeader = useHasLeader();
  return (
    <ul class="now">
      {(data?.jobs ?? []).map((job) => (
        <li key={job.id}>
          <a href={linkTo(['jobs', job.id])} data-row>
            <span class="name">{jobName(job)}</span>
            <Progress job={job} />
            <span class="quiet">{hasLeader ? outlook(job) : ''}</span>
          </a>
        </li>
      ))}
      {count > RUNNING_SHOWN ? (
        <li>
          <a href={linkTo(['jobs'], { state: 'running' })}>all {count} running jobs</a>
        </li>
      ) : null}
    </ul>
  );
}

/** Lists the newest jobs of an idle cluster. */
function Latest(): JSX.Element {
  const { data } = useFeed<Page<'jobs', JobJson>>(`v1/jobs?limit=${LATEST_SHOWN}`, EVERY_MS);
  return (
    <section>
      <h2>Latest jobs</h2>
      <ul class="now">
        {(data?.jobs ?? []).map((job) => (
          <li key={job.id}>
            <a class="latest" href={linkTo(['jobs', job.id])} data-row>
              <span class="name">{jobName(job)}</span>
              <JobMark job={job} />
              <span class="quiet">
                <Ago at={job.finishedAt ?? job.createdAt} />
              </span>
            </a>
          </li>
        ))}
        {data?.next ? (
          <li>
            <a href={linkTo(['jobs'])}>all jobs</a>
          </li>
        ) : null}
      </ul>
    </section>
  );
}

function Findings({ findings }: { readonly findings: readonly Finding[] }): JSX.Element {
  return (
    <section>
      <h2>Needs you</h2>
      <ul class="findings">
        {findings.map((finding, at) =>
          finding.job === null ? (
            <OtherFinding key={finding.problem} finding={finding} />
          ) : (
            <JobFinding key={finding.job} finding={finding} id={finding.job} hasError={at < ERRORS_SHOWN} />
          ),
        )}
      </ul>
    </section>
  );
}

interface JobFindingProps {
  readonly finding: Finding;
  readonly id: string;
  readonly hasError: boolean;
}

/** Shows a job's finding in one line. The job's page has the details. */
function JobFinding({ finding, id, hasError }: JobFindingProps): JSX.Element {
  const { title = id.slice(0, 8), detail = finding.problem } = finding;
  const { data } = useFeed<FailuresJson>(
    hasError && finding.code === 'job-has-failures' ? `v1/jobs/${id}/failures?count=1` : null,
    ERRORS_EVERY_MS,
  );
  const [error = ''] = data?.failed[0]?.error.split('\n') ?? [];
  const text = `${reasonText(detail)}${detail.includes(error) ? '' : `; first error: ${error}`}`;
  const action = actionFor(finding);
  return (
    <li class="of-job">
      <a href={linkTo(['jobs', id])} title={title} data-row>
        {title}
      </a>
      <span title={text}>{text.replace(/^(\w+)\. /, '$1: ')}</span>
      <div class="buttons end">
        {action === null ? null : <Act action={action} />}
        <Act action={jobAction('Acknowledge', 'acknowledge', { id })} />
      </div>
    </li>
  );
}

function OtherFinding({ finding }: { readonly finding: Finding }): JSX.Element {
  const { code, problem, next, node } = finding;
  const action = actionFor(finding);
  return (
    <li>
      <div>
        <p>{problem}</p>
        <Advice text={next} />
      </div>
      <div class="buttons end">
        {node === null ? null : (
          <a class="button" href={linkTo([code === 'member-lost' ? 'cluster' : 'workers'])} data-row>
            See {node}
          </a>
        )}
        {action === null ? null : <Act action={action} />}
      </div>
    </li>
  );
}

/** Returns the one-click remedy for a finding, if there is one. */
function actionFor({ code, job, node, remedy }: Finding): Action | null {
  // Failed points that were all skipped can only be acknowledged.
  if (remedy?.startsWith('polaris job acknowledge')) return null;
  if (job !== null && code === 'job-has-failures') return retryAction('Retry', { id: job });
  if (job !== null && code === 'job-unapproved') return jobAction('Approve', 'approve', { id: job });
  if (job !== null && code === 'job-paused') return jobAction('Resume', 'resume', { id: job });
  return node !== null && code === 'worker-drained' ? drainAction(node, false) : null;
}

/** Shows advice, with its commands formatted as code. */
function Advice({ text }: { readonly text: string }): JSX.Element {
  const options = originOptions(useOrigin());
  const parts = text.split(/(polaris [^,;]+)/);
  return (
    <p class="advice">
      {parts.map((part) => (part.startsWith('polaris ') ? <code key={part}>{withOptions(part, options)}</code> : part))}
    </p>
  );
}

/** A cluster that never had a job shows this. */
function FirstJob(): JSX.Element {
  const may = useMay();
  return (
    <Empty title="No job yet">
      <p>A job runs a program or your own code over a range of integers, such as the ids of a table.</p>
      {may('submit') ? (
        <a class="button main" href={linkTo(['submit'])}>
          Submit the first job
        </a>
      ) : null}
      <CopiedCommand
        name="Or in a shell"
        command={'job submit exec --start 0 --end 1000 -- echo {start} {end}'.split(' ')}
      />
    </Empty>
  );
}
