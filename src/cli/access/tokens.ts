/**
 * polaris token create|list|revoke
 */

import { PolarisError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { TokenJson } from '../../protocol/api/tokens.ts';
import { ROLES } from '../../state/access/token.ts';
import {
  type CliCommand,
  clientOf,
  durationOf,
  outputOption,
  positionalOf,
  requiredArgument,
  settingOptions,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import { renderJson, renderUntil } from '../terminal/render.ts';

export const tokenCreate: CliCommand = {
  command: 'create <name>',
  describe: 'Create an access token, and print its secret once',
  build: (parser) =>
    parser
      .positional('name', requiredArgument('Name for lists, errors and logs, such as the team that gets it'))
      .options({
        role: { choices: ROLES, demandOption: true, requiresArg: true, describe: 'What it may do' },
        'job-types': {
          type: 'string',
          requiresArg: true,
          describe:
            'Job types that the token may use, separated by commas. The wildcard * does not cover exec, sql, http, append, hash-files, code (uploaded code) or throttle:command. For the role worker, it covers no bundled job type',
          defaultDescription: '*',
        },
        expires: { type: 'string', requiresArg: true, describe: 'Lifetime, such as 90d', defaultDescription: 'none' },
        'requests-per-second': {
          type: 'string',
          requiresArg: true,
          describe: 'Requests per second that each node accepts from the token; not for the role worker',
          defaultDescription: 'no limit',
        },
        ...outputOption(),
        ...settingOptions(CLIENT_KEYS),
        namespace: {
          type: 'string',
          requiresArg: true,
          describe: 'Where it may be used',
          defaultDescription: 'default',
        },
      })
      .example('$0 token create ci --role submit --job-types mail,exec --expires 90d > ci.token', 'for a build server'),
  async run(io, args) {
    const lifeMs = durationOf(args, 'expires');
    const types = textOf(args, 'job-types');
    const namespace = textOf(args, 'namespace');
    const requestsPerSecond = rateOf(textOf(args, 'requests-per-second'));
    const token = await (await clientOf(io, args)).tokens.create({
      name: positionalOf(args, 'name'),
      role: roleOf(args['role']),
      ...(types === null ? {} : { jobTypes: types.split(',').map((type) => type.trim()) }),
      ...(namespace === null ? {} : { namespace }),
      ...(lifeMs === null ? {} : { expiresAt: isoTime(io.now() + lifeMs) }),
      ...(requestsPerSecond === null ? {} : { requestsPerSecond }),
    });
    io.stdout.write(wantsJson(args) ? renderJson(token) : `${token.secret}\n`);
    io.stderr.write(`Token ${token.id} created. Its secret is not shown again.\n`);
    return 0;
  },
};

export const tokenList: CliCommand = {
  command: 'list',
  describe: 'List access tokens without their secrets',
  build: (parser) => parser.options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
  async run(io, args) {
    const tokens = await (await clientOf(io, args)).tokens.list();
    const hasRates = tokens.some(({ requestsPerSecond }) => requestsPerSecond !== undefined);
    const text = () => renderFitted(io.stdout, [...columnsAt(io.now()), ...(hasRates ? [RATE_COLUMN] : [])], tokens);
    io.stdout.write(wantsJson(args) ? renderJson({ tokens }) : text());
    return 0;
  },
};

export const tokenRevoke: CliCommand = {
  command: 'revoke <token>',
  describe: 'Revoke an access token for ever',
  build: (parser) =>
    parser
      .positional('token', requiredArgument('Its id, or its name if no other valid token has it'))
      .options(settingOptions(CLIENT_KEYS)),
  async run(io, args) {
    const given = positionalOf(args, 'token');
    const { tokens } = await clientOf(io, args);
    const named = (await tokens.list()).filter(({ name, state }) => name === given && state !== 'revoked');
    if (named.length > 1) {
      const ids = named.map(({ id }) => id).join(', ');
      throw new PolarisError('USAGE', `several tokens have the name "${given}"; give one of the ids ${ids}`);
    }
    const { id, name } = await tokens.revoke(named[0]?.id ?? given);
    io.stdout.write(`${id} revoked (${name})\n`);
    return 0;
  },
};

function roleOf(value: unknown): TokenJson['role'] {
  const role = ROLES.find((one) => one === value);
  if (role !== undefined) return role;
  throw new PolarisError('USAGE', `--role must be one of ${ROLES.join(', ')}, given once`);
}

function rateOf(text: string | null): number | null {
  if (text === null) return null;
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new PolarisError('USAGE', `--requests-per-second must be a positive integer, not "${text}"`);
}

const RATE_COLUMN: Column<TokenJson> = {
  title: 'requests/s',
  cell: ({ requestsPerSecond }) => String(requestsPerSecond ?? '-'),
  rank: 3,
};

function columnsAt(now: number): readonly Column<TokenJson>[] {
  const typesOf = ({ role, jobTypes }: TokenJson): string => (role === 'admin' ? 'all' : jobTypes.join(',') || '-');
  return [
    { title: 'id', cell: ({ id }) => id },
    { title: 'name', cell: ({ name }) => name, cutTo: 12 },
    { title: 'role', cell: ({ role }) => role },
    { title: 'namespace', cell: ({ role, namespace }) => (role === 'admin' ? 'all' : namespace), cutTo: 9, rank: 2 },
    { title: 'job types', cell: typesOf, cutTo: 9 },
    { title: 'state', cell: ({ state }) => state },
    { title: 'created', cell: ({ createdAt }) => createdAt, short: ({ createdAt }) => createdAt.slice(0, 10), rank: 1 },
    {
      title: 'expires',
      cell: ({ expiresAt }) => expiresAt ?? 'never',
      short: ({ expiresAt }) => renderUntil(expiresAt, now),
    },
  ];
}
