/**
 * The rows that a job has made so far.
 */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { JobJson, ResultInfoJson } from '../../protocol/api/jobs.ts';
import { MEDIA_TYPES } from '../../protocol/api/media-types.ts';
import { printable } from '../../protocol/api/output-lines.ts';
import { RAW_TYPE } from '../../protocol/api/program-result.ts';
import { useFeed } from '../data/feeds.ts';
import type { Rows } from '../data/first-rows.ts';
import { REPORT, type RequestError } from '../data/request.ts';
import { readBeginning, readRows } from '../data/rows.ts';
import { How, InlineCommand } from '../parts/act.tsx';
import { Download } from '../parts/download.tsx';
import { Grid } from '../parts/grid.tsx';
import { Scrolls } from '../parts/scrolls.tsx';
import { bytes, plural } from '../text/numbers.ts';
import { hasEnded } from './job-state.ts';

const EVERY_MS = 10_000;
/** Poll interval once the job has ended. The change of interval also fetches the final size at once. */
const ENDED_EVERY_MS = 60_000;
const ROWS_MAX = 100;
/** Maximum characters of stdout to show. */
const STDOUT_SHOWN_MAX = 16_000;

export function Result({ job }: { readonly job: JobJson }): JSX.Element | null {
  const { data: info } = useFeed<ResultInfoJson>(
    `v1/jobs/${job.id}/result/info`,
    hasEnded(job) ? ENDED_EVERY_MS : EVERY_MS,
  );
  const [table, setTable] = useState<Rows | { readonly stdout: string } | string | null>(null);
  const [isOpen, setOpen] = useState(REPORT !== null);
  const path = resultPath(job, { partial: REPORT === null && info?.complete === false });
  useEffect(() => {
    if (!isOpen) return;
    const reading =
      info?.raw === true && REPORT === null
        ? readBeginning(path, STDOUT_SHOWN_MAX).then((stdout) => ({ stdout }))
        : readRows({ path, rowsMax: ROWS_MAX });
    let isLatest = true;
    void reading.catch((error: RequestError) => error.message).then((read) => isLatest && setTable(read));
    return () => {
      isLatest = false;
    };
  }, [isOpen, path, info?.rows, info?.bytes]);
  if (info === null || info.rows === 0) return null;
  const command = ['job', 'result', job.id, 'result.csv'];
  return (
    <section>
      <h2>
        Result{' '}
        <span class="quiet">
          {plural(info.rows, 'row')}, {bytes(info.bytes)}
          {info.complete ? '' : ', not complete'}
        </span>
      </h2>
      {REPORT !== null ? null : (
        <div class="buttons">
          <span class="split">
            <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
              {isOpen ? 'Hide the rows' : 'Show the first rows'}
            </button>
            <How action={{ label: 'Result', method: 'GET', path, command }} />
          </span>
          <Downloads job={job} info={info} />
        </div>
      )}
      {!isOpen || table === null ? null : typeof table === 'string' ? (
        <p class="note">{table}</p>
      ) : 'stdout' in table ? (
        <Scrolls label="Result" class="output">
          <pre>{table.stdout.split('\n').map(printable).join('\n')}</pre>
        </Scrolls>
      ) : (
        <Grid label="Result" table={table} />
      )}
    </section>
  );
}

function resultPath({ id }: JobJson, flags: { readonly partial: boolean; readonly input?: boolean }): string {
  const query = Object.entries(flags).flatMap(([name, isSet]) => (isSet ? [`${name}=true`] : []));
  return `v1/jobs/${id}/result${query.length === 0 ? '' : '?'}${query.join('&')}`;
}

const FORMATS = [
  ['csv', 'CSV'],
  ['jsonl', 'JSON lines'],
  ['parquet', 'Parquet'],
] as const;

/** Limit on downloads, since a browser holds one in its own storage until it is complete. */
const DOWNLOAD_BYTES_MAX = 1_000_000_000;

function Downloads({ job, info }: { readonly job: JobJson; readonly info: ResultInfoJson }): JSX.Element {
  const isOfFunction = job.code?.kind === 'function' || job.code?.kind === 'python';
  const [withInput, setWithInput] = useState(isOfFunction && job.input !== null);
  if (info.bytes > DOWNLOAD_BYTES_MAX) {
    return (
      <span class="quiet">
        Too large for a browser: <InlineCommand command={['job', 'result', job.id, 'result.csv']} />
      </span>
    );
  }
  const partial = !info.complete;
  const name = `${job.name.replace(/^\.\//, '').replace(/[^\w.-]/g, '_')}-${job.id.slice(0, 8)}${info.complete ? '' : '-partial'}`;
  return (
    <>
      <span class="quiet downloads">Download</span>
      {info.raw === true ? (
        <Download path={resultPath(job, { partial })} accept={RAW_TYPE} file={`${name}.out`} label="stdout" />
      ) : null}
      {FORMATS.map(([format, label]) => (
        <Download
          key={format}
          path={resultPath(job, { partial, input: withInput })}
          accept={MEDIA_TYPES[format]}
          file={`${name}.${format}`}
          label={label}
        />
      ))}
      {job.input === null && job.stream === undefined ? null : (
        <label class="check">
          <input type="checkbox" checked={withInput} onChange={(event) => setWithInput(event.currentTarget.checked)} />
          with the input rows
        </label>
      )}
    </>
  );
}
