/**
 * A table with its headings. The children are its rows.
 */

import type { ComponentChildren, JSX } from 'preact';

export interface TableProps {
  /** A heading such as `{ number: 'Rows' }` is aligned with the numbers below it. */
  readonly columns: readonly (string | JSX.Element | { readonly number: string })[];
  readonly class?: string;
  readonly children: ComponentChildren;
}

export function Table({ columns, class: name = 'list', children }: TableProps): JSX.Element {
  const heading = (column: TableProps['columns'][number]): JSX.Element =>
    typeof column === 'object' && 'number' in column ? <th class="number">{column.number}</th> : <th>{column}</th>;
  return (
    <table class={name}>
      <thead>
        <tr>{columns.map(heading)}</tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}
