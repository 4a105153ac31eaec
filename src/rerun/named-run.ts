/**
 * The client's part of a named run: it finds the newest job of the name, and submits a successor. The leader keeps
 * track of the rows.
 */
import { hasCode } from '../base/failures/expected-errors.ts';
import type { JobJson, NamedRequest } from '../protocol/api/jobs.ts';
import { RUN_NAME_LABEL } from '../protocol/api/named-run.ts';
import type { Labels } from '../state/model/annotations.ts';
import type { Facts } from './facts.ts';
import type { KnownJob } from './previous-job.ts';

/**
 * Maximum jobs to list. The name's newest job comes first, unless its label was copied to other jobs. If the list
 * misses it, the leader refuses the submit.
 */
const LISTED_JOBS_MAX = 100;
/** Few attempts suffice: the loser of a race joins the winner's job or is refused, unless that job has ended. */
const ATTEMPTS_MAX = 3;

interface JobLister {
  list(options: { readonly labels: Labels; readonly limit: number }): Promise<readonly JobJson[]>;
}

/** Calls `use` with the newest job of the name, and once more if another client has submitted a newer one meanwhile. */
export async function withNewestJob<T>(
  client: JobLister,
  name: string,
  use: (newest: JobJson | null) => Promise<T>,
): Promise<T> {
  let newest = await newestJob(client, name);
  for (let attempt = 1; ; attempt++) {
    try {
      return await use(newest);
    } catch (thrown) {
      if (!hasCode(thrown, 'SPEC_CONFLICT') || attempt === ATTEMPTS_MAX) throw thrown;
      const winner = await newestJob(client, name);
      if (winner?.id === newest?.id) throw thrown;
      newest = winner;
    }
  }
}

async function newestJob(client: JobLister, name: string): Promise<JobJson | null> {
  const jobs = await client.list({ labels: { [RUN_NAME_LABEL]: name }, limit: LISTED_JOBS_MAX });
  return jobs.find(({ named }) => named?.name === name && named.isNewest) ?? null;
}

/** @param rows the digest of the input or range that the caller has now */
export function namedFacts<Job extends KnownJob>(
  newest: Job | null,
  rows: string,
): Pick<Facts<Job>, 'isNamed' | 'own' | 'otherRows'> {
  const hasOtherRows = newest !== null && newest.json.named?.rows !== rows;
  return { isNamed: true, own: hasOtherRows ? null : newest, otherRows: hasOtherRows ? [newest] : [] };
}

export function underName<Request extends { readonly labels?: Labels }>(
  request: Request,
  named: NamedRequest,
): Request & { readonly named: NamedRequest } {
  return { ...request, named, labels: { ...request.labels, [RUN_NAME_LABEL]: named.name } };
}
