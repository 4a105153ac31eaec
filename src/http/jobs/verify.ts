/**
 * /v1/jobs/:id/verify: the proof that every point was worked. GET reads it from the state; POST asks the sink first.
 */
import { SINCE } from '../../base/protocol.ts';
import { findJob, JOB_ERRORS, parseGivenId, pathId } from '../request/find-job.ts';
import { onLeader } from '../request/forward.ts';
import { goneWith } from '../request/long-poll-limiter.ts';
import { INSPECTION_WAIT_MS, inspectSink, readTable } from '../request/node-calls.ts';
import { expectNothing } from '../request/request-schema.ts';
import { requesterOf } from '../request/requester.ts';
import type { ReadContext } from '../request/state-reads.ts';
import { type Route, rawRoute } from '../route/route.ts';
import { readRoute } from '../route/state-routes.ts';
import { verifyJson } from './job-json.ts';

export const VERIFY_ROUTES: readonly Route<ReadContext>[] = [
  readRoute('GET /v1/jobs/:id/verify', {
    id: 'verifyJob',
    summary: 'Checks that every point is acknowledged or uncertain',
    access: { role: 'read', namespace: 'request', showsMetadata: false },
    params: { id: parseGivenId },
    answer: 'VerifyJson',
    errors: JOB_ERRORS,
    look: (table, { params }) => verifyJson(findJob(table, params.id)),
  }),
  rawRoute('POST /v1/jobs/:id/verify', {
    id: 'verifyJobWithSink',
    summary: 'Checks the database that an exactly-once job wrote to, and marks points missing there as failed',
    access: { role: 'operate', namespace: 'request', showsMetadata: false },
    since: SINCE.sinks,
    answer: 'VerifyJson',
    errors: [...JOB_ERRORS, 'WRONG_STATE', 'SINK_UNREADABLE'],
    async handle(context, request, reply) {
      expectNothing(request.query, 'the query');
      expectNothing(request.body, 'the body');
      const given = pathId(request);
      const patient = { kind: 'plan', waitMs: INSPECTION_WAIT_MS, gone: goneWith(reply).signal } as const;
      return onLeader(context, { request, reply, write: true, patient }, async () => {
        const id = await readTable(context.api, 'linearizable', (table) => findJob(table, given).spec.id);
        const held = await inspectSink(context.api, id, requesterOf(context, request));
        return reply.send(await readTable(context.api, 'local', (table) => verifyJson(findJob(table, id), held)));
      });
    },
  }),
];
