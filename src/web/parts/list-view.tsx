/**
 * A view that shows one paginated list of the API as a table.
 */

import type { ComponentChildren, JSX } from 'preact';
import type { Page } from '../data/feeds.ts';
import { useFeed } from '../data/feeds.ts';
import type { Query } from '../data/location.ts';
import { Empty, Loaded } from './notes.tsx';
import { Pager } from './pager.tsx';
import { Table, type TableProps } from './table.tsx';

const PAGE_SIZE = 100;

interface ListViewProps<T> extends Pick<TableProps, 'columns'> {
  /** In lower case, the title also names the view, the resource, and the field that has the items. */
  readonly title: string;
  readonly query: Query;
  readonly everyMs: number;
  readonly rowOf: (item: T) => JSX.Element;
  /** The children explain an empty list. */
  readonly children: ComponentChildren;
}

export function ListView<T>({ title, query, everyMs, columns, rowOf, children }: ListViewProps<T>): JSX.Element {
  const name = title.toLowerCase();
  const { after } = query;
  const search = new URLSearchParams({ limit: String(PAGE_SIZE), ...(after && { after }) });
  const answer = useFeed<Page<string, T>>(`v1/${name}?${search}`, everyMs);
  return (
    <>
      <h1>{title}</h1>
      <Loaded answer={answer}>
        {({ [name]: items = [], next }) => (
          <>
            {items.length === 0 ? (
              <Empty title={`No ${name}`}>{children}</Empty>
            ) : (
              <Table columns={columns}>{items.map(rowOf)}</Table>
            )}
            <Pager view={name} query={query} next={next} />
          </>
        )}
      </Loaded>
    </>
  );
}
