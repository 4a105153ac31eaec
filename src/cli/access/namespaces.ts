/**
 * polaris namespace set|list
 */

import { PolarisError } from '../../base/errors.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { NamespaceJson } from '../../protocol/api/namespaces.ts';
import type { Quotas } from '../../state/model/quotas.ts';
import {
  type CliArguments,
  type CliCommand,
  clientOf,
  outputOption,
  positionalOf,
  requiredArgument,
  settingOptions,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import { renderJson } from '../terminal/render.ts';
import { renderBytes } from '../terminal/transfer-progress.ts';
import { parseInteger } from '../terminal/typed-values.ts';

/** Removes a quota. */
const NONE = 'none';

const FLAGS = { openJobs: 'open-jobs', slots: 'slots', datasetBytes: 'dataset-bytes' } as const;

export const namespaceSet: CliCommand = {
  command: 'set <name>',
  describe: 'Set quotas of a namespace (the jobs and data of one team); omitted quotas are kept',
  build: (parser) =>
    parser
      .positional('name', requiredArgument('Name of the namespace'))
      .options({
        'open-jobs': { type: 'string', requiresArg: true, describe: `Maximum number of unfinished jobs, or ${NONE}` },
        slots: { type: 'string', requiresArg: true, describe: `Maximum number of slots in use, or ${NONE}` },
        'dataset-bytes': { type: 'string', requiresArg: true, describe: `Maximum total bytes of datasets, or ${NONE}` },
        ...outputOption(),
        ...settingOptions(CLIENT_KEYS),
      })
      .example('$0 namespace set team-a --open-jobs 100 --slots 8', 'limit the jobs of a team'),
  async run(io, args) {
    const name = positionalOf(args, 'name');
    const changes = quotasOf(args);
    // `slots` is also a setting of nodes, which cannot be `none`.
    const { namespaces } = await clientOf(io, { ...args, slots: undefined });
    const { quotas } = await namespaces.get(name);
    const changed = await namespaces.set(name, { ...quotas, ...changes });
    io.stdout.write(wantsJson(args) ? renderJson(changed) : renderFitted(io.stdout, COLUMNS, [changed]));
    return 0;
  },
};

export const namespaceList: CliCommand = {
  command: 'list',
  describe: 'List namespaces with their quotas and usage',
  build: (parser) => parser.options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
  async run(io, args) {
    const namespaces = await (await clientOf(io, args)).namespaces.list();
    io.stdout.write(wantsJson(args) ? renderJson({ namespaces }) : renderFitted(io.stdout, COLUMNS, namespaces));
    return 0;
  },
};

/** @throws PolarisError USAGE */
function quotasOf(args: CliArguments): Partial<Quotas> {
  const given = Object.entries(FLAGS).flatMap(([resource, flag]) => {
    const text = textOf(args, flag);
    if (text === null) return [];
    const value = text === NONE ? null : parseInteger(text);
    if (text === NONE || (value !== null && value >= 0)) return [[resource, value]];
    throw new PolarisError('USAGE', `--${flag} must be an integer of 0 or more, or ${NONE}, not "${text}"`);
  });
  if (given.length > 0) return Object.fromEntries(given) as Partial<Quotas>;
  throw new PolarisError('USAGE', 'name a quota: --open-jobs, --slots or --dataset-bytes');
}

const COLUMNS: readonly Column<NamespaceJson>[] = [
  { title: 'name', cell: ({ name }) => name, cutTo: 12 },
  { title: 'open jobs', cell: (namespace) => usedOf(namespace, 'openJobs') },
  { title: 'slots', cell: (namespace) => usedOf(namespace, 'slots') },
  {
    title: 'dataset bytes',
    cell: (namespace) => usedOf(namespace, 'datasetBytes'),
    short: (namespace) => usedOf(namespace, 'datasetBytes', renderBytes),
  },
];

function usedOf({ quotas, used }: NamespaceJson, resource: keyof Quotas, shown: (amount: number) => string = String) {
  const quota = quotas[resource];
  return quota === null ? shown(used[resource]) : `${shown(used[resource])} of ${shown(quota)}`;
}
