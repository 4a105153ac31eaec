/**
 * /v1/namespaces: quotas and use. PUT replaces the quotas of a namespace, DELETE removes them; what is in it stays.
 */
import { z } from 'zod';
import { PolarisError } from '../../base/errors.ts';
import { isNamespace } from '../../state/namespaces/namespace.ts';
import type { ReadContext } from '../request/state-reads.ts';
import { optionalBody } from '../route/body.ts';
import { type Route, withoutMetadata } from '../route/route.ts';
import { leaderRoute, pageRoute, readRoute } from '../route/state-routes.ts';
import { NAMESPACE_RULE } from './choice.ts';

const amount = z
  .number('must be a number, or null for no limit')
  .refine((value) => Number.isSafeInteger(value) && value >= 0, 'must be an integer of 0 or more')
  .nullable()
  .default(null);

export const NAMESPACE_ROUTES: readonly Route<ReadContext>[] = [
  pageRoute('GET /v1/namespaces', {
    id: 'listNamespaces',
    summary: 'Lists `default` and the namespaces that have quotas, unfinished jobs or datasets',
    access: withoutMetadata('admin'),
    list: 'namespaces',
    answer: 'NamespaceJson',
    items: (table) => table.namespaces(),
    cursorOf: ({ name }) => name,
  }),
  readRoute('GET /v1/namespaces/:name', {
    id: 'getNamespace',
    summary: 'Returns the quotas and usage of a namespace',
    access: withoutMetadata('admin'),
    params: { name: parseName },
    answer: 'NamespaceJson',
    look: (table, { params }) => table.namespace(params.name),
  }),
  leaderRoute('PUT /v1/namespaces/:name', {
    id: 'putQuotas',
    summary: 'Replaces the quotas of a namespace',
    access: withoutMetadata('admin'),
    params: { name: parseName },
    body: optionalBody(z.strictObject({ openJobs: amount, slots: amount, datasetBytes: amount })),
    answer: 'NamespaceJson',
    async run({ params: { name }, body: quotas, change, read }) {
      await change({ kind: 'put-namespace', name, quotas });
      return read((table) => table.namespace(name));
    },
  }),
  leaderRoute('DELETE /v1/namespaces/:name', {
    id: 'deleteQuotas',
    summary: 'Removes the quotas of a namespace. Its contents are kept',
    access: withoutMetadata('admin'),
    params: { name: parseName },
    answer: 'NamespaceJson',
    errors: ['NOT_FOUND'],
    async run({ params: { name }, change, read }) {
      await change({ kind: 'drop-namespace', name });
      return read((table) => table.namespace(name));
    },
  }),
];

function parseName(name: string): string {
  if (isNamespace(name)) return name;
  throw new PolarisError('BAD_REQUEST', `the name of a namespace ${NAMESPACE_RULE}`);
}
