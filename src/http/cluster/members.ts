/**
 * Membership: POST /v1/cluster/members adds a node, DELETE removes one, …/promote makes a learner a voter, and POST
 * /v1/cluster/transfer moves leadership. The leader responds once the change is in force, with its view of the cluster.
 */
import { z } from 'zod';
import { PolarisError } from '../../base/errors.ts';
import type { ClusterStatus } from '../../protocol/api/cluster.ts';
import type { MemberRequest } from '../../protocol/interfaces/node-api.ts';
import type { Requester } from '../../state/model/requester.ts';
import type { HttpContext } from '../request/context.ts';
import { callNode } from '../request/node-calls.ts';
import { memberSchema, parseNodeId, transferSchema } from '../request/request-schema.ts';
import type { ReadContext } from '../request/state-reads.ts';
import { jsonBody } from '../route/body.ts';
import { type Route, withoutMetadata } from '../route/route.ts';
import { leaderRoute } from '../route/state-routes.ts';

export const MEMBER_ROUTES: readonly Route<ReadContext>[] = [
  leaderRoute('POST /v1/cluster/members', {
    id: 'addMember',
    summary: 'Adds a member. Call `GET /v1/node` on the new node, and post the JSON that it returns',
    access: withoutMetadata('admin'),
    body: jsonBody(memberSchema),
    answer: 'ClusterStatus',
    errors: ['BAD_MEMBERSHIP', 'MEMBERSHIP_BUSY'],
    run: ({ context, body: member, by }) => commit(context, { kind: 'add', member }, by),
  }),
  leaderRoute('DELETE /v1/cluster/members/:id', {
    id: 'removeMember',
    summary: 'Removes a member permanently',
    access: withoutMetadata('admin'),
    query: z.strictObject({ force: z.enum(['true', 'false'], 'must be true or false').default('false') }),
    params: { id: parseNodeId },
    answer: 'ClusterStatus',
    errors: ['BAD_MEMBERSHIP', 'MEMBERSHIP_BUSY', 'BLOBS_MOVING'],
    async run({ context, query, params: { id }, by }) {
      // Rejected while other nodes still copy blobs from this member, unless `force` accepts the loss.
      const hindrance =
        query.force === 'true' ? null : ((await context.data?.copies?.reconciler.removalBlocker(id)) ?? null);
      if (hindrance !== null) throw new PolarisError('BLOBS_MOVING', hindrance);
      return commit(context, { kind: 'remove', id }, by);
    },
  }),
  leaderRoute('POST /v1/cluster/members/:id/promote', {
    id: 'promoteMember',
    summary: 'Makes a learner a voter, for example one that joined with `--no-promote`',
    access: withoutMetadata('admin'),
    params: { id: parseNodeId },
    answer: 'ClusterStatus',
    errors: ['BAD_MEMBERSHIP', 'MEMBERSHIP_BUSY'],
    run: ({ context, params: { id }, by }) => commit(context, { kind: 'promote', id }, by),
  }),
  leaderRoute('POST /v1/cluster/transfer', {
    id: 'transferLeadership',
    summary: 'Transfers leadership to another voter',
    access: withoutMetadata('admin'),
    body: jsonBody(transferSchema),
    answer: 'ClusterStatus',
    errors: ['BAD_MEMBERSHIP'],
    run: ({ context, body: { to }, by }) => commit(context, { kind: 'transfer', to }, by),
  }),
];

async function commit({ api }: HttpContext, request: MemberRequest, by: Requester): Promise<ClusterStatus> {
  await callNode((done) => api.changeMembers(request, done, by));
  return api.status();
}
