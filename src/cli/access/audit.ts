/**
 * polaris audit: who changed what, when and from where, the newest change last.
 */

import { isoTime } from '../../base/iso-time.ts';
import { PAGE_ITEMS_DEFAULT } from '../../base/limits.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { AuditJson } from '../../protocol/api/audit.ts';
import { shortVersion } from '../../protocol/api/code.ts';
import {
  type CliCommand,
  clientOf,
  limitOf,
  outputOption,
  pastOf,
  settingOptions,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import { renderJson, renderMoment, shortId } from '../terminal/render.ts';

export const audit: CliCommand = {
  command: 'audit',
  describe: 'Show who changed what, when and from where',
  build: (parser) =>
    parser
      .options({
        since: {
          type: 'string',
          requiresArg: true,
          describe: 'Only changes newer than this age or time: 2h, 2026-01-31T09:00Z',
        },
        token: { type: 'string', requiresArg: true, describe: 'Only changes with this access token, by name or id' },
        action: { type: 'string', requiresArg: true, describe: 'Only actions that match, such as "job cancel" or job' },
        object: { type: 'string', requiresArg: true, describe: 'Only changes of this job, dataset, token or member' },
        limit: { type: 'string', requiresArg: true, describe: 'Maximum number of changes', defaultDescription: '100' },
        ...outputOption(),
        ...settingOptions(CLIENT_KEYS),
      })
      .example('$0 audit --since 1d --action token', 'changes of access tokens since yesterday'),
  async run(io, args) {
    const since = pastOf(args, 'since', io.now());
    const client = await clientOf(io, args);
    const newest = await client.audit({
      limit: limitOf(args) ?? PAGE_ITEMS_DEFAULT,
      since: since === null ? undefined : isoTime(since),
      token: textOf(args, 'token') ?? undefined,
      action: textOf(args, 'action') ?? undefined,
      object: textOf(args, 'object') ?? undefined,
    });
    const records = newest.toReversed();
    const columns = records.some(({ codeVersion }) => codeVersion !== undefined) ? [...COLUMNS, CODE] : COLUMNS;
    io.stdout.write(wantsJson(args) ? renderJson({ audit: records }) : renderFitted(io.stdout, columns, records));
    return 0;
  },
};

const CODE: Column<AuditJson> = { title: 'code', cell: ({ codeVersion = '-' }) => shortVersion(codeVersion) };

const COLUMNS: readonly Column<AuditJson>[] = [
  { title: 'time', cell: ({ at }) => at, short: ({ at }) => renderMoment(at) },
  { title: 'token', cell: ({ token }) => token?.name ?? '-', cutTo: 10 },
  { title: 'from', cell: ({ from }) => from, cutTo: 15, rank: 1 },
  { title: 'action', cell: ({ action }) => action },
  { title: 'object', cell: ({ object }) => object ?? '-', short: ({ object }) => shortId(object ?? '-'), cutTo: 16 },
];
