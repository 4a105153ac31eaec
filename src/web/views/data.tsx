/**
 * Datasets, and SQL over them.
 */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { operandWords } from '../../base/text/shell.ts';
import type { DatasetJson } from '../../protocol/api/datasets.ts';
import type { Page } from '../data/feeds.ts';
import { useFeed } from '../data/feeds.ts';
import type { Rows } from '../data/first-rows.ts';
import type { Query } from '../data/location.ts';
import { linkTo } from '../data/place.ts';
import { readRows } from '../data/rows.ts';
import { useRequest } from '../data/use-request.ts';
import { CopiedCommand, How } from '../parts/act.tsx';
import { Ago } from '../parts/ago.tsx';
import { Grid } from '../parts/grid.tsx';
import { Empty, Loaded } from '../parts/notes.tsx';
import { Table } from '../parts/table.tsx';
import { bytes, count } from '../text/numbers.ts';

const EVERY_MS = 5_000;
const ROWS_MAX = 500;
const DATASETS_SHOWN = 200;

type DatasetPage = Page<'datasets', DatasetJson>;

export function Data({ query }: { readonly query: Query }): JSX.Element {
  const answer = useFeed<DatasetPage>(`v1/datasets?limit=${DATASETS_SHOWN}`, EVERY_MS);
  return (
    <>
      <h1>Data</h1>
      <Loaded answer={answer}>
        {({ datasets, next }) =>
          datasets.length === 0 ? (
            <Empty title="No datasets yet">
              <p>A dataset is a named table. Jobs read it as their input, and SQL queries join it with others.</p>
              <CopiedCommand name="Store a file" command={['dataset', 'put', 'words', 'words.csv']} />
            </Empty>
          ) : (
            <>
              <Sql key={query['dataset'] ?? ''} {...firstQuery(datasets, query)} />
              <Datasets datasets={datasets} />
              {next === null ? null : <p class="quiet">These are the first {count(datasets.length)} by name.</p>}
            </>
          )
        }
      </Loaded>
    </>
  );
}

interface SqlProps {
  readonly first: string;
  readonly runsAtOnce: boolean;
}

/** Only the query of a listed dataset runs at once, so that a link cannot run SQL of its own. */
function firstQuery(datasets: readonly DatasetJson[], { sql, dataset }: Query): SqlProps {
  if (sql !== undefined) return { first: sql, runsAtOnce: false };
  return {
    first: `SELECT * FROM "${dataset ?? datasets[0]?.name}" LIMIT 100`,
    runsAtOnce: datasets.some(({ name }) => name === dataset),
  };
}

function Sql({ first, runsAtOnce }: SqlProps): JSX.Element {
  const [sql, setSql] = useState(first);
  const [answer, setAnswer] = useState<Rows | null>(null);
  const request = { path: 'v1/query', method: 'POST', body: { sql } } as const;
  const { isBusy, error, start } = useRequest(async () => {
    setAnswer(await readRows({ ...request, rowsMax: ROWS_MAX }));
  });
  useEffect(() => {
    if (runsAtOnce) void start();
  }, []);
  return (
    <section>
      <form class="sql" onSubmit={start}>
        <textarea
          aria-label="SQL"
          value={sql}
          rows={3}
          spellcheck={false}
          onInput={(event) => setSql(event.currentTarget.value)}
          onKeyDown={(event) => {
            if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) void start(event);
          }}
        />
        <span class="split main">
          <button type="submit" disabled={isBusy || sql.trim() === ''} title="Ctrl+Enter">
            {isBusy ? 'Running' : 'Run'}
          </button>
          <How action={{ label: 'Query', ...request, command: ['query', ...operandWords(sql)] }} />
        </span>
      </form>
      {error !== null ? (
        <p class="note" role="alert">
          {error}
        </p>
      ) : null}
      {answer === null || error !== null ? null : <Grid label="Answer" table={answer} />}
    </section>
  );
}

/** A link to the current address makes no history entry, so nothing else would scroll to the rows. */
function scrollUpIfCurrent({ currentTarget }: MouseEvent): void {
  if ((currentTarget as HTMLAnchorElement).hash === location.hash) scrollTo(0, 0);
}

function Datasets({ datasets }: Pick<DatasetPage, 'datasets'>): JSX.Element {
  return (
    <section>
      <h2>Datasets</h2>
      <Table columns={['Name', { number: 'Rows' }, { number: 'Size' }, 'Stored', 'Expires']}>
        {datasets.map(({ name, handle, putAt, expiresAt }) => (
          <tr key={name}>
            <td>
              <a href={linkTo(['data'], { dataset: name })} title="Show its rows" onClick={scrollUpIfCurrent} data-row>
                {name}
              </a>
            </td>
            <td class="number" data-name="rows">
              {count(handle.rows)}
            </td>
            <td class="number">{bytes(handle.bytes)}</td>
            <td>
              <Ago at={putAt} />
            </td>
            <td data-name="expires">{expiresAt === null ? 'never' : <Ago at={expiresAt} />}</td>
          </tr>
        ))}
      </Table>
    </section>
  );
}
