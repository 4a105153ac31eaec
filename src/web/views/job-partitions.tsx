/**
 * The partitions of a job with keyed state: first those that have failed, then those that are furthest behind.
 */

import type { JSX } from 'preact';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { PartitionJson, PartitionsJson } from '../../protocol/api/partitions.ts';
import { useFeed } from '../data/feeds.ts';
import { Table } from '../parts/table.tsx';
import { WorkerName } from '../strip/worker-name.tsx';
import { count, plural } from '../text/numbers.ts';

const EVERY_MS = 2_000;
const SHOWN = 12;

export function Partitions({ job: { id, partitions: all } }: { readonly job: JobJson }): JSX.Element | null {
  const { data } = useFeed<PartitionsJson>(all === undefined ? null : `v1/jobs/${id}/partitions`, EVERY_MS);
  if (all === undefined || data === null) return null;
  const shown = data.partitions
    .toSorted(
      (one, other) => Number(one.failure === null) - Number(other.failure === null) || one.position - other.position,
    )
    .slice(0, SHOWN);
  return (
    <section>
      <h2>
        Partitions{' '}
        <span class="quiet">
          {count(all.count)} with {plural(all.keys, 'key')}
          {all.skipped === 0 ? '' : `, ${plural(all.skippedRows, 'row')} skipped`}
        </span>
      </h2>
      <Table columns={['Partition', 'Owner', { number: 'Position' }, { number: 'Rows behind' }, { number: 'Keys' }]}>
        {shown.map(rowOf)}
      </Table>
      {all.count > SHOWN ? (
        <p class="quiet">
          These are furthest behind. <code>polaris job show</code> lists all.
        </p>
      ) : null}
    </section>
  );
}

function rowOf({ partition, owner, position, lagRows, keys, failure }: PartitionJson): JSX.Element {
  return (
    <tr key={partition}>
      <td>
        {partition}
        {failure === null ? '' : ` failed: ${failure.error}`}
      </td>
      <td>{owner === null ? '–' : <WorkerName id={owner} />}</td>
      <td class="number" data-name="position">
        {count(position)}
      </td>
      <td class="number" data-name="rows behind">
        {count(lagRows)}
      </td>
      <td class="number" data-name="keys">
        {count(keys)}
      </td>
    </tr>
  );
}
