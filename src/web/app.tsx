/**
 * The frame of all views: navigation, and the check whether this browser has access to the node.
 */

import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import type { NamespaceJson } from '../protocol/api/namespaces.ts';
import type { AccessJson } from '../protocol/api/tokens.ts';
import { Access, useMay } from './data/access.ts';
import { useFeed } from './data/feeds.ts';
import { useRunEnded } from './data/local-run.ts';
import type { Place } from './data/location.ts';
import { linkTo, refine, usePlace } from './data/place.ts';
import type { Report } from './data/report.ts';
import { chosenNamespace, REPORT } from './data/request.ts';
import { signOut, useSession } from './data/session.ts';
import { Keys } from './parts/keys.tsx';
import { LeaderWatch } from './parts/leader.tsx';
import { Empty } from './parts/notes.tsx';
import { clock } from './text/times.ts';
import { ACCOUNT_TOKEN_FILE, TokenForm } from './views/access.tsx';
import { Cluster } from './views/cluster.tsx';
import { Data } from './views/data.tsx';
import { Events } from './views/events.tsx';
import { Home } from './views/home.tsx';
import { Job } from './views/job.tsx';
import { Jobs } from './views/jobs.tsx';
import { Limits } from './views/limits.tsx';
import { Schedules } from './views/schedules.tsx';
import { Streams } from './views/streams.tsx';
import { Submit } from './views/submit.tsx';
import { Workers } from './views/workers.tsx';

const VIEWS: readonly (readonly [path: string, name: string])[] = [
  ['', 'Home'],
  ['jobs', 'Jobs'],
  ['schedules', 'Schedules'],
  ['limits', 'Limits'],
  ['workers', 'Workers'],
  ['cluster', 'Cluster'],
  ['data', 'Data'],
  ['streams', 'Streams'],
  ['events', 'Events'],
];
/** Access is checked again at this interval, since a token may be revoked while the page is open. */
const ACCESS_EVERY_MS = 30_000;

export function App(): JSX.Element {
  return REPORT === null ? <Live /> : <Saved {...REPORT} />;
}

function Saved({ job, savedAt }: Report): JSX.Element {
  return (
    <>
      <header class="top">
        <span class="brand">
          <Star /> Polaris
        </span>
        <span class="quiet">saved {clock(savedAt)}</span>
      </header>
      <main>
        <Job id={job} query={{}} />
      </main>
    </>
  );
}

function Live(): JSX.Element {
  const place = usePlace();
  const { data, error } = useFeed<AccessJson>('v1/access', ACCESS_EVERY_MS);
  useSession({ data, error });
  const hasRunEnded = useRunEnded();
  const isRefused = error?.status === 401;
  const access = data ?? { required: false, token: null };
  return (
    <Access.Provider value={access}>
      <button type="button" class="skip" onClick={() => document.getElementById('main')?.focus()}>
        Skip to the content
      </button>
      <Top place={place} access={access} />
      <main id="main" tabIndex={-1}>
        {hasRunEnded ? (
          <p class="note" role="status">
            <strong>The run has ended or was stopped, and its node with it.</strong> This is the last state that the
            page has seen. The terminal has the outcome, and so has <code>polaris job list</code> in the folder of the
            run.
          </p>
        ) : null}
        {isRefused && error.message.includes('polaris run') ? (
          <Empty title="This is the page of a local run">
            <p>
              Open the address that <code>polaris run</code> has printed last.
            </p>
          </Empty>
        ) : error?.code === 'FOREIGN_ACCOUNT' ? (
          <Empty title="This node belongs to another account">
            <p>{error.message}</p>
          </Empty>
        ) : isRefused ? (
          <TokenForm isOfAccount={error.message.includes(ACCOUNT_TOKEN_FILE)} />
        ) : data === null && error === null ? null : (
          <LeaderWatch>
            <View place={place} />
          </LeaderWatch>
        )}
      </main>
    </Access.Provider>
  );
}

function View({ place: { path, query } }: { readonly place: Place }): JSX.Element {
  const [view = '', id] = path;
  useEffect(() => {
    document.title = titleOf(path);
  }, [view, id]);
  switch (view) {
    case '':
      return <Home />;
    case 'jobs':
      return id === undefined ? <Jobs query={query} /> : <Job key={id} id={id} query={query} />;
    case 'workers':
      return <Workers />;
    case 'cluster':
      return <Cluster />;
    case 'data':
      return <Data query={query} />;
    case 'streams':
      return <Streams query={query} />;
    case 'schedules':
      return <Schedules query={query} />;
    case 'limits':
      return <Limits query={query} />;
    case 'events':
      return <Events query={query} />;
    case 'submit':
      return <Submit key={query['from'] ?? ''} from={query['from'] ?? null} />;
    default:
      return (
        <>
          <h1>There is no such page</h1>
          <a class="button" href={linkTo([])}>
            Home
          </a>
        </>
      );
  }
}

function titleOf([view = '', id]: readonly string[]): string {
  const name = VIEWS.find(([path]) => path === view)?.[1] ?? 'New job';
  return `${id === undefined ? name : `Job ${id.slice(0, 8)}`} · Polaris`;
}

function Top({ place: { path }, access }: { readonly place: Place; readonly access: AccessJson }): JSX.Element {
  const may = useMay();
  return (
    <header class="top">
      <a class="brand" href={linkTo([])}>
        <Star /> Polaris
      </a>
      <nav aria-label="Views">
        {VIEWS.map(([view, name]) => (
          <a
            key={view}
            href={linkTo(view === '' ? [] : [view])}
            aria-current={(path[0] ?? '') === view ? 'page' : undefined}
          >
            {name}
          </a>
        ))}
      </nav>
      <div class="top-end">
        {may('admin') ? <Namespaces /> : null}
        {access.token === null ? null : <SignOut name={access.token.name} />}
        {may('submit') ? (
          <a class="button main" href={linkTo(['submit'])}>
            New job
          </a>
        ) : null}
        <Keys />
      </div>
    </header>
  );
}

/** The north star. */
function Star(): JSX.Element {
  return (
    <svg viewBox="0 0 16 16" width="18" height="18" aria-hidden="true">
      <path d="M8 0l1.7 6.3L16 8l-6.3 1.7L8 16l-1.7 -6.3L0 8l6.3 -1.7z" />
    </svg>
  );
}

function SignOut({ name }: { readonly name: string }): JSX.Element {
  return (
    <button type="button" onClick={() => void signOut()} title={`This browser uses the token ${name}`}>
      Sign out
    </button>
  );
}

/** The namespace selector, which is shown only if there are several. */
function Namespaces(): JSX.Element | null {
  const { data } = useFeed<{ readonly namespaces: readonly NamespaceJson[] }>('v1/namespaces?limit=1000', 60_000);
  const names = new Set(['default', ...(data?.namespaces ?? []).map(({ name }) => name)]);
  const chosen = chosenNamespace() ?? 'default';
  if (names.size < 2 && chosen === 'default') return null;
  return (
    <select
      aria-label="Namespace"
      value={chosen}
      onChange={(event) => refine([], { namespace: event.currentTarget.value })}
    >
      {[...names.add(chosen)].map((name) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  );
}
