/**
 * The failures in the visible part of the range. Each error appears once, with its ranges, the output of their
 * attempts, and retry buttons.
 */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { abridged } from '../../base/text/cut-text.ts';
import { pointsText } from '../../base/text/range-text.ts';
import { appliesTo } from '../../protocol/api/job-actions.ts';
import { type JobMapJson, MAP_ITEMS_MAX } from '../../protocol/api/job-map.ts';
import type { FailuresJson, JobJson } from '../../protocol/api/jobs.ts';
import { printable } from '../../protocol/api/output-lines.ts';
import { unitOf } from '../../protocol/api/point-names.ts';
import { retryAction } from '../data/actions.ts';
import { type Failure, type FailureGroup, groupFailures, withInputs } from '../data/failures.ts';
import { useFeed } from '../data/feeds.ts';
import { REPORT } from '../data/request.ts';
import { Act, InlineCommand } from '../parts/act.tsx';
import { Ago } from '../parts/ago.tsx';
import { Download } from '../parts/download.tsx';
import type { View } from '../strip/geometry.ts';
import { count, plural } from '../text/numbers.ts';
import { capitalised } from '../text/sentences.ts';
import { Output } from './job-output.tsx';

const RANGES_SHOWN_AT_ONCE = 5;
/** Maximum characters shown of each value in an input row. */
const VALUE_SHOWN_MAX = 200;
/** The poll interval is long, since each request reads rows of the input. */
const EVERY_MS = 5_000;

interface FailuresProps {
  readonly job: JobJson;
  readonly map: JobMapJson;
  readonly onShow: (part: View) => void;
}

export function Failures({ job, map, onShow }: FailuresProps): JSX.Element {
  const { failures, failureCount } = map;
  const path = `v1/jobs/${job.id}/failures`;
  const isPaused = job.state === 'paused';
  const hasInput = job.input !== null || job.stream !== undefined;
  const inView = map.start > job.start ? `&range=${map.start}:${map.end}` : '';
  const withInput = hasInput ? `&input=first&limit=${MAP_ITEMS_MAX}${inView}` : '';
  const query = REPORT === null ? `?count=${MAP_ITEMS_MAX}${withInput}` : '';
  const { data: all } = useFeed<FailuresJson>(
    isPaused || (failureCount > 0 && hasInput) ? path + query : null,
    EVERY_MS,
  );
  const retrying = isPaused ? (all?.retrying ?? []) : [];
  const groups = (of: readonly Failure[]): JSX.Element => (
    <ul class="failures">
      {groupFailures(of).map((group) => (
        <Group key={group.error} job={job} group={group} onShow={onShow} />
      ))}
    </ul>
  );
  return (
    <>
      {retrying.length === 0 ? null : (
        <section>
          <h2>
            Errors before the pause <span class="quiet">in {plural(retrying.length, 'place')}, with attempts left</span>
          </h2>
          {groups(retrying.slice(0, MAP_ITEMS_MAX))}
        </section>
      )}
      {failureCount === 0 ? null : (
        <section>
          <h2>
            Failed <span class="quiet">in {plural(failureCount, 'place')}</span>
          </h2>
          {groups(withInputs(failures, all))}
          {failureCount > failures.length ? (
            <p class="quiet">
              These are the first {count(failures.length)} places. Zoom into the bar for others, or list all with{' '}
              <InlineCommand command={['job', 'failures', job.id]} />
            </p>
          ) : null}
          {REPORT !== null ? null : (
            <Download
              path={`${path}?format=csv${hasInput ? '&input=true' : ''}`}
              file={`failures-${job.id.slice(0, 8)}.csv`}
              accept="text/csv"
              label="Download all as CSV"
            />
          )}
        </section>
      )}
    </>
  );
}

interface GroupProps extends Omit<FailuresProps, 'map'> {
  readonly group: FailureGroup;
}

function Group({ job, group: { error, failures }, onShow }: GroupProps): JSX.Element {
  const [isLong, setLong] = useState(false);
  const shown = isLong ? failures : failures.slice(0, RANGES_SHOWN_AT_ONCE);
  return (
    <li>
      <pre class="error">{error}</pre>
      <ul>
        {shown.map((failure) => (
          <FailedRange
            key={`${failure.start} ${failure.at}`}
            job={job}
            failure={failure}
            example={error}
            onShow={onShow}
          />
        ))}
      </ul>
      {shown.length < failures.length ? (
        <button type="button" class="link" onClick={() => setLong(true)}>
          {plural(failures.length - shown.length, 'more place')} with this error
        </button>
      ) : null}
    </li>
  );
}

interface FailedRangeProps extends Omit<FailuresProps, 'map'> {
  readonly failure: Failure;
  /** The error that stands for its group. */
  readonly example: string;
}

function FailedRange({ job, failure, example, onShow }: FailedRangeProps): JSX.Element {
  const { start, end, attempts, worker, at, skipped, input: [row] = [] } = failure;
  const [isOpen, setOpen] = useState(false);
  return (
    <li>
      <div class="failed-range">
        <button type="button" class="link" title="Show it in the bar" onClick={() => onShow({ from: start, to: end })}>
          {capitalised(unitOf(job))}
          {end - start === 1 ? '' : 's'} {pointsText(start, end)}
        </button>
        <span class="quiet">
          {plural(attempts, 'attempt')}
          {at === undefined ? null : (
            <>
              , the last on {worker} <Ago at={at} />
            </>
          )}
        </span>
        <span class="buttons end">
          <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            Output
          </button>
          {skipped ? <span class="quiet">Skipped</span> : null}
          {skipped || at === undefined || !appliesTo('retry', job) ? null : (
            <Act action={retryAction('Retry', job, [start, end])} />
          )}
        </span>
      </div>
      {row === undefined ? null : <InputRow row={row} others={end - start - 1} />}
      {failure.error === example ? null : <pre class="error own">{failure.error}</pre>}
      {isOpen ? <Output job={job} part={[start, end]} /> : null}
    </li>
  );
}

interface InputRowProps {
  readonly row: { readonly [column: string]: string | null };
  /** Number of further points in the range. */
  readonly others: number;
}

function InputRow({ row, others }: InputRowProps): JSX.Element {
  return (
    <p class="input-row">
      {Object.entries(row).map(([column, value]) => (
        <span key={column}>
          <span class="quiet">{column}</span> {printable(abridged(value ?? '', VALUE_SHOWN_MAX))}
        </span>
      ))}
      {others === 0 ? null : <span class="quiet">and {plural(others, 'more row')}</span>}
    </p>
  );
}
