/**
 * Options that select jobs, for `job list` and `job wait`.
 */
import type { Options } from 'yargs';
import { isoTime } from '../../base/iso-time.ts';
import type { ListOptions } from '../../client/polaris-client.ts';
import type { JobState } from '../../state/model/job-types.ts';
import { type CliArguments, pastOf, textOf } from '../terminal/command.ts';
import { labelsOf } from './job-labels.ts';

export const FILTER_OPTIONS: { readonly [name: string]: Options } = {
  label: { type: 'string', array: true, nargs: 1, describe: 'Only jobs with this label key=value; repeatable' },
  since: {
    type: 'string',
    requiresArg: true,
    describe: 'Only jobs newer than this age or time: 2h, 2026-01-31T09:00Z',
  },
};

/** Those of the options that the command has. @throws PolarisError USAGE */
export function filterOf(args: CliArguments, now: number): Omit<ListOptions, 'limit'> {
  const given = args['state'] ?? [];
  const state = (Array.isArray(given) ? given : [given]) as readonly JobState[];
  const labels = labelsOf(args, 'label');
  const [since, until] = [pastOf(args, 'since', now), pastOf(args, 'until', now)];
  const [name, search] = [textOf(args, 'name'), textOf(args, 'search')];
  return {
    ...(state.length === 0 ? {} : { state }),
    ...(labels === null ? {} : { labels }),
    ...(since === null ? {} : { since: isoTime(since) }),
    ...(until === null ? {} : { until: isoTime(until) }),
    ...(name === null ? {} : { name }),
    ...(search === null ? {} : { search }),
  };
}
