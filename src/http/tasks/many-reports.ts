/**
 * POST /v1/tasks/reports: reports of a runner about many tasks, which the leader commits together.
 *
 * An error that concerns one task is the result of that task. Any other is the answer to the whole request: every report may
 * be repeated, also one that had its effect.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { must } from '../../base/assert.ts';
import { type ErrorCode, PolarisError } from '../../base/errors.ts';
import type { Json } from '../../base/types.ts';
import type { RunnerAnswer, RunnerReport } from '../../protocol/api/runner-api.ts';
import type { ReportResultJson, ReportsJson } from '../../protocol/api/tasks.ts';
import type { HttpContext } from '../request/context.ts';
import { onLeader } from '../request/forward.ts';
import { whenGone } from '../request/long-poll-limiter.ts';
import { callForRunner } from '../request/node-calls.ts';
import { problemOf } from '../request/problem.ts';
import { expectNothing } from '../request/request-schema.ts';
import { tokenOf } from '../request/requester.ts';
import { parseReports, standingJson } from './task-schema.ts';

/** Errors that concern the whole request, although repeating it does not help. */
const OF_REQUEST: readonly ErrorCode[] = ['SESSION_ENDED', 'INSTANCE_MISMATCH', 'FORBIDDEN', 'INTERNAL'];

/** @param checkOutputs checks that the outputs of a report are stored */
export async function takeReports(
  context: HttpContext,
  checkOutputs: (report: RunnerReport) => Promise<RunnerReport>,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  expectNothing(request.query, 'the query');
  const reports = parseReports(request.body);
  return onLeader(context, { request, reply, write: true, body: request.body as Json }, async () => {
    const leaving = new Set<() => void>();
    const unwatch = whenGone(reply, () => {
      for (const leave of leaving) leave();
    });
    const watch = (leave: () => void) => {
      leaving.add(leave);
      return () => void leaving.delete(leave);
    };
    try {
      const settled = await Promise.all(
        reports.map(async (report) => {
          try {
            const checked = await checkOutputs(report);
            return await callForRunner<RunnerAnswer>(
              (done) => context.api.runner({ ...checked, token: tokenOf(request) }, done),
              { waitMs: 0, watch },
            );
          } catch (thrown) {
            return errorOfTask(thrown);
          }
        }),
      );
      return reply.send(answerOf(reports, settled));
    } finally {
      unwatch();
    }
  });
}

/** @throws what concerns more than one task */
function errorOfTask(thrown: unknown): PolarisError {
  if (thrown instanceof PolarisError && !thrown.row.retry && !OF_REQUEST.includes(thrown.code)) return thrown;
  throw thrown;
}

function answerOf(reports: readonly RunnerReport[], settled: readonly (RunnerAnswer | PolarisError)[]): ReportsJson {
  const results = settled.map((one, at): ReportResultJson => {
    const { epoch } = must(reports[at], 'each report has a result');
    if (one instanceof PolarisError) return { epoch, task: null, problem: problemOf(one) };
    return { epoch, task: one.task === null ? null : standingJson(one.task), problem: null };
  });
  const answers = settled.filter((one): one is RunnerAnswer => !(one instanceof PolarisError));
  const last = answers.at(-1);
  return {
    results,
    release: last?.release ?? [],
    // Each end is asked for once, in any of the answers.
    shrink: answers.flatMap(({ shrink }) => shrink),
    drain: last?.drain ?? false,
    ...(last?.changed && { changed: last.changed }),
  };
}
