/**
 * GET /v1/jobs/:id/answers: how many done points have no answer, and which fields of the answers are empty.
 */
import type { AnswersJson } from '../../api/jobs.ts';
import { SINCE } from '../../base/protocol.ts';
import { countPoints } from '../../state/model/selection.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import { caughtUp, readJob } from '../request/caught-up.ts';
import { JOB_ERRORS } from '../request/find-job.ts';
import { goneWith } from '../request/long-poll-limiter.ts';
import { readSchema } from '../request/query-parameters.ts';
import { parse } from '../request/request-schema.ts';
import { type Route, rawRoute } from '../route/route.ts';
import { answerShapeOf } from './answer-shape.ts';
import { onReplica } from './result-relay.ts';
import { hasInput } from './result-shape.ts';
import { partOf, resultState } from './result-state.ts';

export const ANSWER_ROUTES: readonly Route<DatasetContext>[] = [
  rawRoute('GET /v1/jobs/:id/answers', {
    id: 'countAnswers',
    summary: 'Counts the done points without an answer, and the empty fields of the answers',
    access: { role: 'read', namespace: 'request', showsMetadata: false },
    since: SINCE.answerCounts,
    query: readSchema,
    answer: 'AnswersJson',
    errors: JOB_ERRORS,
    handle(context, request, reply) {
      const { consistency } = parse(readSchema, request.query, 'the query');
      return onReplica(context, request, reply, async () => {
        const id = await caughtUp(context, request, consistency);
        const { shape, ...job } = await readJob(context, id, (view) => ({
          shape: answerShapeOf(view.spec),
          done: countPoints(view).covered - view.uncertainPoints,
          hasInput: hasInput(view.spec),
          parts: resultState(view, null).outputs.map(partOf),
        }));
        const { done, parts } = job;
        // A job without outputs does not load Arrow.
        if (shape === null || parts.length === 0) {
          const unanswered = shape === null ? 0 : done;
          return reply.send({ done, unanswered, answers: 0, emptyFields: [] } satisfies AnswersJson);
        }
        context.streams.enter(context, reply);
        const { countAnswers } = await import('./answer-counts.ts');
        return reply.send(await countAnswers(context, { ...job, id, shape }, goneWith(reply).signal));
      });
    },
  }),
];
