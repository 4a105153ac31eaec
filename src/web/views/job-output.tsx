/**
 * What tasks printed: the attempts at some points, or the last lines of the whole job.
 */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { pointsText } from '../../base/text/range-text.ts';
import type { JobJson, RangeJson } from '../../protocol/api/jobs.ts';
import { type OutputLineJson, printable } from '../../protocol/api/output-lines.ts';
import { REPORT, RequestError } from '../data/request.ts';
import { readRows } from '../data/rows.ts';
import { How } from '../parts/act.tsx';
import { Scrolls } from '../parts/scrolls.tsx';
import { hasEnded } from './job-state.ts';

const LINES_MAX = 200;
const EVERY_MS = 3_000;

/** The end of the output of a job, followed while it runs. */
export function LastOutput({ job }: { readonly job: JobJson }): JSX.Element | null {
  const [isOpen, setOpen] = useState(false);
  if (REPORT !== null || job.startedAt === null) return null;
  const path = `v1/jobs/${job.id}/logs`;
  return (
    <section>
      <h2>Output</h2>
      <span class="split">
        <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {isOpen ? 'Hide the output' : 'Show the last lines'}
        </button>
        <How action={{ label: 'Output', method: 'GET', path, command: ['job', 'logs', job.id] }} />
      </span>
      {isOpen ? <Output job={job} part={null} /> : null}
    </section>
  );
}

interface OutputProps {
  readonly job: Pick<JobJson, 'id' | 'run' | 'state' | 'options'>;
  /** The range whose output is shown; null for the whole job. */
  readonly part: RangeJson | null;
}

export function Output({ job, part }: OutputProps): JSX.Element {
  const answer = useLines(job, part);
  if (answer === null) return <p class="loading">Loading</p>;
  if (typeof answer === 'string') return <p class="note">{answer}</p>;
  if (answer.length === 0) return <p class="quiet">Nothing was printed.</p>;
  return (
    <Scrolls label="Output" class="output">
      <pre>
        {answer.map((line, at) => (
          <>
            {continues(line, answer[at - 1]) || job.options.dryRun ? null : <em>{headOf(line)}</em>}
            <span class={line.stream}>{`${printable(line.text)}\n`}</span>
          </>
        ))}
      </pre>
    </Scrolls>
  );
}

/** Whether a line belongs under the heading of the line before it. One attempt may print for many points. */
function continues({ epoch, start, end }: OutputLineJson, before: OutputLineJson | undefined): boolean {
  return epoch === before?.epoch && start === before.start && end === before.end;
}

function headOf({ start, end, attempt, worker }: OutputLineJson): string {
  const points = start === null || end === null ? '' : `${pointsText(start, end)}, `;
  return `${points}${attempt === null ? '' : `attempt ${attempt} `}on ${worker}\n`;
}

/** Returns the lines, null while they load, or an error message. */
function useLines(job: OutputProps['job'], part: OutputProps['part']): readonly OutputLineJson[] | string | null {
  const [answer, setAnswer] = useState<readonly OutputLineJson[] | string | null>(null);
  const isFollowed = part === null && !hasEnded(job);
  // The last lines of a dry run, which are all that it has, may still be on their way to the disk of their node.
  const awaitsLast = job.options.dryRun && hasEnded(job);
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isShown = true;
    const load = async (): Promise<void> => {
      const found = await linesOf(job.id, part, awaitsLast);
      if (!isShown) return;
      setAnswer(found);
      if (isFollowed) timer = setTimeout(() => void load(), EVERY_MS);
    };
    void load();
    return () => {
      isShown = false;
      clearTimeout(timer);
    };
  }, [job.id, job.run, part?.join(), isFollowed, awaitsLast]);
  return answer;
}

async function linesOf(
  id: string,
  points: RangeJson | null,
  follow: boolean,
): Promise<readonly OutputLineJson[] | string> {
  const path = `v1/jobs/${id}/logs`;
  const query = `?${follow ? 'follow=true' : `tail=${LINES_MAX}`}${points === null ? '' : `&range=${points.join(':')}`}`;
  try {
    const { rows } = await readRows({ path: REPORT === null ? path + query : path, rowsMax: LINES_MAX });
    const lines = rows as unknown as readonly OutputLineJson[];
    // A saved report has the output of all failed ranges, so filter it here.
    return REPORT === null || points === null ? lines : lines.filter((line) => touches(line, points));
  } catch (thrown) {
    if (thrown instanceof RequestError) return thrown.message;
    throw thrown;
  }
}

function touches({ start, end }: OutputLineJson, [from, to]: RangeJson): boolean {
  return start !== null && end !== null && start < to && end > from;
}
