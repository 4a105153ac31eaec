/**
 * Schedules by name: what each submits, and when.
 */

import type { JSX } from 'preact';
import { summaryOf } from '../../protocol/api/job-summary.ts';
import type { ScheduleJson } from '../../protocol/api/jobs.ts';
import type { Query } from '../data/location.ts';
import { linkTo } from '../data/place.ts';
import { CopiedCommand } from '../parts/act.tsx';
import { Ago } from '../parts/ago.tsx';
import { ListView } from '../parts/list-view.tsx';
import { count } from '../text/numbers.ts';

const EVERY_MS = 5_000;
const EXAMPLE = [
  ...['schedule', 'put', 'nightly', 'exec', '--cron', '0 3 * * *'],
  ...'--start 0 --end 1000 -- ./reindex {start} {end}'.split(' '),
];

export function Schedules({ query }: { readonly query: Query }): JSX.Element {
  return (
    <ListView
      title="Schedules"
      query={query}
      everyMs={EVERY_MS}
      columns={['Schedule', 'When', 'Next', 'Last job', { number: 'Skipped' }]}
      rowOf={rowOf}
    >
      <p>A schedule submits a job at the times of a cron expression.</p>
      <CopiedCommand name="Add one" command={EXAMPLE} />
    </ListView>
  );
}

function rowOf({ key, cron, timeZone, job, nextAt, lastJob, skipped, lastError }: ScheduleJson): JSX.Element {
  return (
    <tr key={key}>
      <td class="job-name">
        <strong>{key}</strong>
        <span class="quiet">{job.title ?? job.name}</span>
        <code class="does">{summaryOf(job)}</code>
        {lastError === undefined ? null : <p class="bad">No job was submitted: {lastError.text}</p>}
      </td>
      <td>
        <code>{cron}</code> <span class="quiet">{timeZone}</span>
      </td>
      <td data-name="next">{nextAt === null ? 'never' : <Ago at={nextAt} />}</td>
      <td data-name="last job">
        {lastJob === null ? (
          'none'
        ) : (
          <a href={linkTo(['jobs', lastJob])} data-row>
            <code>{lastJob.slice(0, 8)}</code>
          </a>
        )}
      </td>
      <td class="number" data-name="skipped">
        {count(skipped)}
      </td>
    </tr>
  );
}
