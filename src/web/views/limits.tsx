/**
 * Named limits: what each allows, what its jobs use of that, and which of them wait.
 */
import type { JSX } from 'preact';
import type { NamedLimitJson } from '../../protocol/api/limits.ts';
import { slowedText, spentText, usageTexts } from '../../protocol/api/spending-text.ts';
import { useFeed } from '../data/feeds.ts';
import type { Query } from '../data/location.ts';
import { linkTo } from '../data/place.ts';
import { CopiedCommand } from '../parts/act.tsx';
import { Empty, Loaded } from '../parts/notes.tsx';
import { Pager, pagePath } from '../parts/pager.tsx';
import { count } from '../text/numbers.ts';

const EVERY_MS = 2_000;
const EXAMPLE = ['limit', 'set', 'models', 'requests=5000/min', 'tokens=2e6/min'];

interface LimitPage {
  readonly limits: readonly NamedLimitJson[];
  readonly next: string | null;
}

export function Limits({ query }: { readonly query: Query }): JSX.Element {
  const answer = useFeed<LimitPage>(pagePath('limits', query), EVERY_MS);
  return (
    <>
      <h1>Limits</h1>
      <Loaded answer={answer}>
        {({ limits, next }) => (
          <>
            {limits.length === 0 ? (
              <Empty title="No limits">
                <p>Jobs that name a limit share its rates and its tasks.</p>
                <CopiedCommand name="Add one" command={EXAMPLE} />
              </Empty>
            ) : (
              <table class="list">
                <thead>
                  <tr>
                    <th>Limit</th>
                    <th>Use</th>
                    <th class="number">Jobs</th>
                    <th>They have spent</th>
                    <th>Waiting</th>
                  </tr>
                </thead>
                <tbody>{limits.map(rowOf)}</tbody>
              </table>
            )}
            <Pager view="limits" query={query} next={next} />
          </>
        )}
      </Loaded>
    </>
  );
}

function rowOf(limit: NamedLimitJson): JSX.Element {
  const { name, use } = limit;
  const slowed = use && slowedText(use);
  const more = use === null ? 0 : use.waiting - use.waitingJobs.length;
  return (
    <tr key={name}>
      <td class="job-name">
        <strong>{name}</strong>
        {slowed === null ? null : <p class="bad">{slowed}</p>}
      </td>
      <td data-name="use">
        {usageTexts(limit).map((text) => (
          <div key={text}>{text}</div>
        ))}
      </td>
      <td class="number" data-name="jobs">
        {use === null ? '–' : count(use.jobs)}
      </td>
      <td data-name="spent">{spentText(use?.spent ?? {}) || '–'}</td>
      <td data-name="waiting">
        {use?.waitingJobs.map((id) => (
          <a key={id} href={linkTo(['jobs', id])}>
            <code>{id.slice(0, 8)}</code>{' '}
          </a>
        ))}
        {more > 0 ? `and ${count(more)} more` : null}
      </td>
    </tr>
  );
}
