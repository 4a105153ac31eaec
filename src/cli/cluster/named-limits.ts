/**
 * polaris limit set|list|delete
 */

import { hasCode } from '../../base/expected-errors.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { LimitFields, NamedLimitJson } from '../../protocol/api/limits.ts';
import { slowedText, spentText, usageTexts } from '../../protocol/api/spending-text.ts';
import { parseAssignments } from '../terminal/assignments.ts';
import {
  type CliCommand,
  clientOf,
  outputOption,
  positionalOf,
  requiredArgument,
  settingOptions,
  wantsJson,
} from '../terminal/command.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import { renderJson, shortId } from '../terminal/render.ts';

const NAME = requiredArgument('Name of the limit');
/** Of the jobs that wait. */
const IDS_SHOWN = 3;

export const limitSet: CliCommand = {
  command: 'set <name> <change..>',
  describe:
    'Create or change a limit that several jobs share, such as requests=100/min, or tasks=4 for four tasks at once',
  build: (parser) =>
    parser
      .positional('name', NAME)
      .positional('change', {
        type: 'string',
        array: true,
        describe: 'UNIT=AMOUNT/s, /min, /h or /day; tasks=N; null removes one',
        demandOption: true,
      })
      .options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) })
      .example('$0 limit set models requests=5000/min tokens=2e6/min', 'for all jobs with --option limits=models')
      .example('$0 limit set shop-db tasks=4', 'four tasks at a time'),
  async run(io, args) {
    const name = positionalOf(args, 'name');
    const words = args['change'];
    // The server checks units and values.
    const changes = parseAssignments(Array.isArray(words) ? words.map(String) : [], 'change') as LimitFields;
    const { namedLimits: limits } = await clientOf(io, args);
    const before = await limits.get(name).catch((thrown: unknown) => {
      if (hasCode(thrown, 'NOT_FOUND')) return null;
      throw thrown;
    });
    const limit = await limits.set(name, { ...before?.rates, tasks: before?.tasks ?? null, ...changes });
    io.stdout.write(wantsJson(args) ? renderJson(limit) : renderFitted(io.stdout, COLUMNS, [limit]));
    return 0;
  },
};

export const limitList: CliCommand = {
  command: 'list',
  describe: 'List shared limits with their usage and waiting jobs',
  build: (parser) => parser.options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
  async run(io, args) {
    const limits = await (await clientOf(io, args)).namedLimits.list();
    io.stdout.write(wantsJson(args) ? renderJson({ limits }) : renderFitted(io.stdout, COLUMNS, limits));
    return 0;
  },
};

export const limitDelete: CliCommand = {
  command: 'delete <name>',
  describe: 'Delete a limit that no unfinished job uses',
  build: (parser) => parser.positional('name', NAME).options(settingOptions(CLIENT_KEYS)),
  async run(io, args) {
    const name = positionalOf(args, 'name');
    await (await clientOf(io, args)).namedLimits.drop(name);
    io.stdout.write(`${name} deleted\n`);
    return 0;
  },
};

const COLUMNS: readonly Column<NamedLimitJson>[] = [
  { title: 'name', cell: ({ name }) => name, cutTo: 12 },
  { title: 'use', cell: usageText, cutTo: 30 },
  { title: 'jobs', cell: ({ use }) => String(use?.jobs ?? '-') },
  { title: 'spent', cell: ({ use }) => spentText(use?.spent ?? {}) || '-', cutTo: 12 },
  { title: 'waiting', cell: waitingText, short: ({ use }) => String(use?.waiting ?? '-') },
];

function usageText(limit: NamedLimitJson): string {
  const slowed = limit.use && slowedText(limit.use);
  return usageTexts(limit).join(', ') + (slowed === null ? '' : `; ${slowed}`);
}

function waitingText({ use }: NamedLimitJson): string {
  if (use === null || use.waiting === 0) return '-';
  const more = use.waiting > IDS_SHOWN ? ` and ${use.waiting - IDS_SHOWN} more` : '';
  return use.waitingJobs.slice(0, IDS_SHOWN).map(shortId).join(' ') + more;
}
