/**
 * The partitions of a job with keyed state: first those that have failed, then those that are furthest behind.
 */
import type { JSX } from 'preact';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { PartitionJson, PartitionsJson } from '../../protocol/api/partitions.ts';
import { useFeed } from '../data/feeds.ts';
import { workerColour } from '../strip/colours.ts';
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
      <table class="list">
        <thead>
          <tr>
            <th>Partition</th>
            <th>Owner</th>
            <th class="number">Position</th>
            <th class="number">Rows behind</th>
            <th class="number">Keys</th>
          </tr>
        </thead>
        <tbody>{shown.map(rowOf)}</tbody>
      </table>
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
      <td>
        {owner === null ? (
          '–'
        ) : (
          <span class="swatch" style={{ '--swatch': workerColour(owner) }}>
            {owner}
          </span>
        )}
      </td>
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
