/**
 * Named limits: what each allows, what its jobs use of that, and which of them wait.
 */

import type { JSX } from 'preact';
import type { NamedLimitJson } from '../../protocol/api/limits.ts';
import { slowedText, spentText, usageTexts } from '../../protocol/api/spending-text.ts';
import type { Query } from '../data/location.ts';
import { linkTo } from '../data/place.ts';
import { CopiedCommand } from '../parts/act.tsx';
import { ListView } from '../parts/list-view.tsx';
import { count } from '../text/numbers.ts';

const EVERY_MS = 2_000;
const EXAMPLE = ['limit', 'set', 'models', 'requests=5000/min', 'tokens=2e6/min'];

export function Limits({ query }: { readonly query: Query }): JSX.Element {
  return (
    <ListView
      title="Limits"
      query={query}
      everyMs={EVERY_MS}
      columns={['Limit', 'Use', { number: 'Jobs' }, 'They have spent', 'Waiting']}
      rowOf={rowOf}
    >
      <p>Jobs that name a limit share its rates and its tasks.</p>
      <CopiedCommand name="Add one" command={EXAMPLE} />
    </ListView>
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
