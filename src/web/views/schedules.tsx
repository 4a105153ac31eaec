/**
 * Schedules by name: what each submits, and when.
 */
import type { JSX } from 'preact';
import { summaryOf } from '../../protocol/api/job-summary.ts';
import type { ScheduleJson } from '../../protocol/api/jobs.ts';
import { useFeed } from '../data/feeds.ts';
import type { Query } from '../data/location.ts';
import { linkTo } from '../data/place.ts';
import { CopiedCommand } from '../parts/act.tsx';
import { Ago } from '../parts/ago.tsx';
import { Empty, Loaded } from '../parts/notes.tsx';
import { Pager, pagePath } from '../parts/pager.tsx';
import { count } from '../text/numbers.ts';

const EVERY_MS = 5_000;
const EXAMPLE = [
  ...['schedule', 'put', 'nightly', 'exec', '--cron', '0 3 * * *'],
  ...'--start 0 --end 1000 -- ./reindex {start} {end}'.split(' '),
];

interface SchedulePage {
  readonly schedules: readonly ScheduleJson[];
  readonly next: string | null;
}

export function Schedules({ query }: { readonly query: Query }): JSX.Element {
  const answer = useFeed<SchedulePage>(pagePath('schedules', query), EVERY_MS);
  return (
    <>
      <h1>Schedules</h1>
      <Loaded answer={answer}>
        {({ schedules, next }) => (
          <>
            {schedules.length === 0 ? (
              <Empty title="No schedules">
                <p>A schedule submits a job at the times of a cron expression.</p>
                <CopiedCommand name="Add one" command={EXAMPLE} />
              </Empty>
            ) : (
              <table class="list">
                <thead>
                  <tr>
                    <th>Schedule</th>
                    <th>When</th>
                    <th>Next</th>
                    <th>Last job</th>
                    <th class="number">Skipped</th>
                  </tr>
                </thead>
                <tbody>{schedules.map(rowOf)}</tbody>
              </table>
            )}
            <Pager view="schedules" query={query} next={next} />
          </>
        )}
      </Loaded>
    </>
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
