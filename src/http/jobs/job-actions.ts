/**
 * Actions on jobs: POST /v1/jobs/:id/{pause,resume,cancel,approve,acknowledge,retry,skip}, and PATCH and DELETE
 * /v1/jobs/:id. Each responds with the job after the commit.
 */

import type { FastifyReply } from 'fastify';
import type { JobId, Range } from '../../base/types.ts';
import { refuseRestored } from '../../protocol/api/restored-jobs.ts';
import type { JobView } from '../../state/model/views.ts';
import { CODE_ERRORS } from '../code/sent-code.ts';
import { METADATA, RANGE } from '../openapi/operation.ts';
import { ref } from '../openapi/schema.ts';
import type { HttpContext, RouteCall } from '../request/context.ts';
import { findJob, isFullId, JOB_ERRORS, pathId } from '../request/find-job.ts';
import {
  expectNothing,
  parseRetry,
  parseSkip,
  resumeSchema,
  retrySchema,
  skipSchema,
} from '../request/request-schema.ts';
import { jsonBody, optionalBody } from '../route/body.ts';
import { type Route, rawRoute, withMetadata, withoutMetadata } from '../route/route.ts';
import { changeOnLeader, type LeaderState } from '../route/state-routes.ts';
import { presentTroubles } from './acknowledgements.ts';
import { changesSchema, parseChanges } from './control-schema.ts';
import { deletionOf } from './deletion.ts';
import { changeOf, commitWithCode } from './job-change.ts';
import { showJob } from './jobs.ts';
import { parallelWarnings, passwordWarnings } from './submit-warnings.ts';

const RESUME_BODY = optionalBody(resumeSchema);
/** Errors for new code that does not fit the job. */
const CHANGE_ERRORS = [...CODE_ERRORS, 'BAD_METADATA', 'BAD_OPTION'] as const;

const ACTION = { access: withMetadata('operate'), answer: 'JobJson' } as const;

export const JOB_ACTION_ROUTES: readonly Route<HttpContext>[] = [
  rawRoute('PATCH /v1/jobs/:id', {
    id: 'changeJob',
    summary: 'Changes the options, metadata, title or labels of a job',
    ...ACTION,
    body: jsonBody(changesSchema, { options: ref('ChangedOptions'), metadata: METADATA }),
    errors: [...JOB_ERRORS, 'BAD_OPTION', 'BAD_METADATA', 'BAD_LABEL', 'BAD_PLAN', 'NOT_FOUND', 'WRONG_STATE'],
    async handle(call) {
      const changes = parseChanges(call.request.body);
      const { controls, settings, metadata, annotations } = changes;
      const options = (controls ?? settings) && { ...controls, ...settings };
      const body = { ...(options && { options }), ...(metadata && { metadata }), ...annotations };
      const warnings = passwordWarnings(call.context, { metadata });
      return act(call, body, async (id, { change }) => change(await changeOf(call, id, changes)), warnings);
    },
  }),
  rawRoute('DELETE /v1/jobs/:id', {
    id: 'deleteJob',
    summary: 'Deletes a finished job and any data that nothing else uses',
    access: withoutMetadata('operate'),
    answer: 'JobJson',
    errors: [...JOB_ERRORS, 'WRONG_STATE'],
    handle(call) {
      expectNothing(call.request.body ?? undefined, 'the body');
      return act(call, undefined, async (id, { change, read }) => {
        const deletion = await read((table) => deletionOf(table, id), 'linearizable');
        if (deletion !== null) await change(deletion);
      });
    },
  }),
  controlRoute('pause', 'Pauses a job'),
  rawRoute('POST /v1/jobs/:id/resume', {
    id: 'resumeJob',
    summary: 'Resumes a paused job',
    ...ACTION,
    body: RESUME_BODY,
    errors: [...JOB_ERRORS, 'WRONG_STATE', ...CHANGE_ERRORS],
    handle(call) {
      const { code: reference } = RESUME_BODY.read(call.request.body);
      return act(call, reference && { code: reference }, (id, { change }) =>
        commitWithCode(call, { id, reference }, (code) =>
          change({ kind: 'control-job', id, action: 'resume', ...code }),
        ),
      );
    },
  }),
  controlRoute('cancel', 'Cancels a job'),
  controlRoute('approve', 'Approves a job that waits for approval. The submitter cannot do this'),
  rawRoute('POST /v1/jobs/:id/acknowledge', {
    id: 'acknowledgeJob',
    summary: 'Hides a job from `polaris doctor` until something new goes wrong',
    ...ACTION,
    errors: JOB_ERRORS,
    handle(call) {
      expectNothing(call.request.body, 'the body');
      const { api } = call.context;
      return act(call, undefined, async (id, { change, read }) => {
        const troubles = await read((table) => presentTroubles(api, table, findJob(table, id)), 'linearizable');
        await change({ kind: 'acknowledge-job', id, troubles });
      });
    },
  }),
  rawRoute('POST /v1/jobs/:id/retry', {
    id: 'retryJob',
    summary: 'Runs failed points again',
    ...ACTION,
    body: optionalBody(retrySchema, { range: RANGE }),
    errors: [...JOB_ERRORS, 'BAD_RANGE', 'WRONG_STATE', ...CHANGE_ERRORS],
    async handle(call) {
      const { range, uncertain, code: reference } = parseRetry(call.request.body);
      // Build the body explicitly, because a forwarded request needs one.
      const body = { uncertain, range: range ? [range.start, range.end] : undefined, code: reference };
      return act(call, body, async (id, { change, read }) => {
        // A retry also resumes its job.
        await read((table) => {
          const job = table.job(id);
          // A failed job cannot be resumed, so `uncertain` is the operator's consent.
          if (job !== undefined && !(uncertain && job.state === 'failed'))
            refuseRestored({ id, options: job.spec.options, state: job.state, reason: job.reason });
        });
        await commitWithCode(call, { id, reference }, (code) =>
          change({ kind: 'retry-job', id, range, uncertain, ...code }),
        );
      });
    },
  }),
  rawRoute('POST /v1/jobs/:id/skip', {
    id: 'skipRows',
    summary: 'Permanently skips the failed rows of a job with a stream, partitions or a Master that collects',
    ...ACTION,
    body: optionalBody(skipSchema, { range: RANGE }),
    errors: [...JOB_ERRORS, 'BAD_RANGE', 'WRONG_STATE'],
    async handle(call) {
      const range = parseSkip(call.request.body);
      const body = range === null ? {} : { range: [range.start, range.end] };
      return act(call, body, async (id, { change, read }) => {
        await read((table) => refuseRestoredSkip(table.job(id), range));
        await change({ kind: 'skip-rows', id, range });
      });
    },
  }),
];

/** A skip resumes a paused job. If it leaves failed points, it also removes the reason that guards their retry. */
function refuseRestoredSkip(job: JobView | undefined, range: Range | null): void {
  if (job === undefined || !job.spec.collects || job.spec.stream !== undefined) return;
  const { spec, state, reason } = job;
  if (state !== 'failed' || range !== null) refuseRestored({ id: spec.id, options: spec.options, state, reason });
}

function controlRoute(action: 'pause' | 'cancel' | 'approve', summary: string): Route<HttpContext> {
  return rawRoute(`POST /v1/jobs/:id/${action}`, {
    id: `${action}Job`,
    summary,
    ...ACTION,
    errors: [...JOB_ERRORS, 'WRONG_STATE'],
    handle: (call) => {
      expectNothing(call.request.body, 'the body');
      return act(call, undefined, (id, { change }) =>
        change(action === 'approve' ? { kind: 'approve-job', id } : { kind: 'control-job', id, action }),
      );
    },
  });
}

/**
 * Runs `make` on the leader with the complete id of the job. `body` replaces that of a forwarded request; `warnings` is
 * null unless it changes settings.
 */
async function act(
  call: RouteCall,
  body: object | undefined,
  make: (id: JobId, leader: LeaderState) => Promise<unknown>,
  warnings: readonly string[] | null = null,
): Promise<FastifyReply> {
  const { context, request } = call;
  expectNothing(request.query, 'the query');
  const given = pathId(request);
  return changeOnLeader(call, { body }, async (leader) => {
    // A complete id needs no read: the state machine rejects unknown ones.
    const id = isFullId(given)
      ? given.toLowerCase()
      : await leader.read((table) => findJob(table, given).spec.id, 'linearizable');
    await make(id, leader);
    return leader.read((table) => {
      const job = showJob(context, request, id, table);
      const all = warnings === null ? [] : [...warnings, ...parallelWarnings(table, id)];
      return all.length === 0 ? job : { ...job, warnings: all };
    });
  });
}
