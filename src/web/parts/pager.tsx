/**
 * Links between the pages of a long list. The cursor is part of the address.
 */

import type { JSX } from 'preact';
import type { Query } from '../data/location.ts';
import { linkTo } from '../data/place.ts';

interface PagerProps {
  readonly view: string;
  readonly query: Query;
  readonly next: string | null;
  readonly labels?: readonly [first: string, next: string];
}

export function Pager({ view, query, next, labels = ['First page', 'Next page'] }: PagerProps): JSX.Element {
  return (
    <div class="pager">
      {query['after'] === undefined ? null : (
        <a class="button" href={linkTo([view], { ...query, after: null })}>
          {labels[0]}
        </a>
      )}
      {next === null ? null : (
        <a class="button" href={linkTo([view], { ...query, after: next })}>
          {labels[1]}
        </a>
      )}
    </div>
  );
}
