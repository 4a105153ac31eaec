/**
 * All jobs, the newest first: searched, filtered and paged by the node. The filters are part of the address.
 */

import type { JSX } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { summaryOf } from '../../protocol/api/job-summary.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { JobState } from '../../state/model/job-types.ts';
import { useMay } from '../data/access.ts';
import type { Page } from '../data/feeds.ts';
import { useFeed } from '../data/feeds.ts';
import { labelsText, labelWords } from '../data/labels.ts';
import { RUN_BASE } from '../data/local-run.ts';
import type { Query } from '../data/location.ts';
import { goTo, linkTo, refine } from '../data/place.ts';
import { Ago } from '../parts/ago.tsx';
import { useHasLeader } from '../parts/leader.tsx';
import { Empty, Loaded } from '../parts/notes.tsx';
import { Pager } from '../parts/pager.tsx';
import { Progress } from '../parts/progress.tsx';
import { JobMark, StateMark } from '../parts/state-mark.tsx';
import { Table } from '../parts/table.tsx';
import { jobName, outlook, speed } from '../text/sentences.ts';
import { BulkActions } from './bulk-actions.tsx';

const EVERY_MS = 2_000;
const PAGE_SIZE = 50;
/** Debounce delay while the user types a search. */
const TYPING_MS = 200;
const STATES: readonly JobState[] = ['running', 'pending', 'paused', 'failed', 'done', 'cancelled'];
const SINCE: { readonly [value: string]: string } = {
  '': 'any time',
  '1h': 'the last hour',
  '1d': 'the last day',
  '7d': 'the last week',
};

type JobPage = Page<'jobs', JobJson>;

export function Jobs({ query }: { readonly query: Query }): JSX.Element {
  const answer = useFeed<JobPage>(pathOf(query), EVERY_MS);
  const isFiltered = ['search', 'state', 'label', 'since'].some((name) => (query[name] ?? '') !== '');
  return (
    <>
      <h1>Jobs</h1>
      <Filters query={query} />
      <Loaded answer={answer}>
        {({ jobs, next }) => (
          <>
            {jobs.length > 0 ? <JobList jobs={jobs} query={query} /> : <NoJobs isFiltered={isFiltered} />}
            <Pager view="jobs" query={query} next={next} labels={['Newest', 'Older jobs']} />
          </>
        )}
      </Loaded>
    </>
  );
}

function pathOf({ search = '', state = '', label = '', since = '', after = '' }: Query): string {
  const parameters = new URLSearchParams({ limit: String(PAGE_SIZE) });
  if (search !== '') parameters.set('search', search);
  if (state !== '') parameters.set('state', state);
  for (const one of labelWords(label)) parameters.append('label', one);
  if (after !== '') parameters.set('after', after);
  const from = startOf(since);
  if (from !== null) parameters.set('since', from);
  return `v1/jobs?${parameters}`;
}

/** Returns the start of the period, rounded to the minute so that the feed's path stays the same between polls. */
function startOf(since: string): string | null {
  const [, amount, unit] = /^(\d{1,3})([hd])$/.exec(since) ?? [];
  if (amount === undefined) return null;
  const minute = 60_000;
  const lengthMs = Number(amount) * (unit === 'h' ? 60 : 24 * 60) * minute;
  return new Date(Math.floor((Date.now() - lengthMs) / minute) * minute).toISOString();
}

function Filters({ query }: { readonly query: Query }): JSX.Element {
  // The boxes show the address, except for the text that has not reached it yet.
  const [typed, setTyped] = useState<Query | null>(null);
  const shown = { ...query, ...typed };
  const change = (changes: Query): void => {
    refine(['jobs'], { ...shown, after: null, ...changes });
    setTyped(null);
  };
  const later = (changes: Query): void => setTyped({ ...typed, ...changes });
  // A layout effect cancels the timer at once, so that it cannot apply an older text.
  useLayoutEffect(() => {
    if (typed === null) return;
    const timer = setTimeout(() => change({}), TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed, query]);
  const chosen = (query['state'] ?? '').split(',').filter((state) => state !== '');
  const toggled = (state: JobState): string =>
    STATES.filter((one) => (one === state) !== chosen.includes(one)).join(',');
  return (
    <search class="filters">
      <input
        type="search"
        aria-label="Search jobs"
        placeholder="Search by title, job type, label or id"
        data-search
        value={shown['search'] ?? ''}
        onInput={(event) => later({ search: event.currentTarget.value })}
      />
      <input
        aria-label="Label"
        placeholder="Label, such as team=growth"
        value={shown['label'] ?? ''}
        onInput={(event) => later({ label: event.currentTarget.value })}
      />
      <select
        aria-label="Submitted"
        value={query['since'] ?? ''}
        onChange={(event) => change({ since: event.currentTarget.value })}
      >
        {Object.entries(SINCE).map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
      <fieldset class="chips">
        <legend class="hidden">States</legend>
        {STATES.map((state) => (
          <button
            key={state}
            type="button"
            aria-pressed={chosen.includes(state)}
            onClick={() => change({ state: toggled(state) })}
          >
            <StateMark state={state} />
          </button>
        ))}
      </fieldset>
    </search>
  );
}

function NoJobs({ isFiltered }: { readonly isFiltered: boolean }): JSX.Element {
  const may = useMay();
  if (isFiltered) {
    return (
      <Empty title="No job matches">
        <a class="button" href={linkTo(['jobs'])}>
          Show all jobs
        </a>
      </Empty>
    );
  }
  return (
    <Empty title="No jobs yet">
      {may('submit') ? (
        <a class="button main" href={linkTo(['submit'])}>
          Submit a job
        </a>
      ) : null}
    </Empty>
  );
}

interface JobListProps {
  readonly jobs: readonly JobJson[];
  readonly query: Query;
}

/** Only jobs on the current page count as selected, so no action reaches one that the user does not see. */
function JobList({ jobs, query }: JobListProps): JSX.Element {
  const maySelect = useMay()('operate') && RUN_BASE === null;
  const hasLeader = useHasLeader();
  const [ids, setIds] = useState<readonly string[]>([]);
  const checkbox = (label: string, covered: readonly JobJson[]): JSX.Element | null => {
    const own = covered.map(({ id }) => id);
    const others = ids.filter((id) => !own.includes(id));
    const isChecked = own.every((id) => ids.includes(id));
    const toggle = (): void => setIds(isChecked ? others : [...others, ...own]);
    return maySelect ? <input type="checkbox" aria-label={label} checked={isChecked} onChange={toggle} /> : null;
  };
  const first = <>{checkbox('Select all on this page', jobs)}Job</>;
  return (
    <>
      <BulkActions jobs={jobs.filter(({ id }) => ids.includes(id))} />
      <Table class="list jobs" columns={[first, 'State', 'Progress', 'Speed', 'Submitted']}>
        {jobs.map((job) => (
          // The link is for keyboards and screen readers; a click anywhere in the row does the same.
          <tr key={job.id} onClick={(event) => isPlain(event) && goTo(['jobs', job.id])}>
            <td class="job-name">
              {checkbox(`Select ${job.id.slice(0, 8)}`, [job])}
              <a href={linkTo(['jobs', job.id])} data-row>
                {jobName(job)}
              </a>
              <span class="quiet">
                {jobName(job) === job.name ? '' : `${job.name} `}
                <code>{job.id.slice(0, 8)}</code>
              </span>
              <Labels labels={job.labels} query={query} />
              {job.title === null ? null : <code class="does">{summaryOf(job)}</code>}
            </td>
            <td>
              <JobMark job={job} />
            </td>
            <td>
              <Progress job={job} />
            </td>
            <td class="speed">{hasLeader ? <Speed job={job} /> : null}</td>
            <td>
              <Ago at={job.createdAt} />
            </td>
          </tr>
        ))}
      </Table>
    </>
  );
}

function Speed({ job }: { readonly job: JobJson }): JSX.Element {
  return (
    <>
      {job.state === 'running' && job.backlog === undefined ? (speed(job.rows ?? job.progress) ?? '') : ''}
      <span class="quiet">{outlook(job)}</span>
    </>
  );
}

/** Whether a click should open the row, which it does not on a link or checkbox, or when text is selected. */
function isPlain(event: MouseEvent): boolean {
  return !(event.target as Element).closest('a, input') && (getSelection()?.isCollapsed ?? true);
}

interface LabelsProps {
  readonly labels: JobJson['labels'];
  readonly query: Query;
}

export function Labels({ labels, query }: LabelsProps): JSX.Element | null {
  const all = Object.entries(labels).map(([key, value]) => labelsText({ [key]: value }));
  if (all.length === 0) return null;
  return (
    <span class="labels">
      {all.map((label) => (
        <a key={label} href={linkTo(['jobs'], { ...query, after: null, label })} title={`Jobs with ${label}`}>
          {label}
        </a>
      ))}
    </span>
  );
}
