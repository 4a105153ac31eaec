/**
 * The outcome of a request that is not done, in the terms that all callees share.
 */
import { CUT_OFF, NOT_MADE, outcomeOf, type Setback } from '../../src/jobtype/calls/outcome.ts';
import { AnswerLost, CallFailed, ServiceBusy } from './caller.ts';
import type { Called } from './service.ts';
import { BadRequest } from './template.ts';

/** @param stop aborts when the task must stop */
export function setbackOf({ call, thrown }: Extract<Called, { kind: 'thrown' }>, stop: AbortSignal): Setback {
  if (thrown instanceof ServiceBusy) {
    const { message: reason, waitMs: ms, mayHaveEffect } = thrown;
    return { kind: 'wait', reason, ms, service: call?.url.origin ?? '', effect: mayHaveEffect ? 'unknown' : 'none' };
  }
  const effect = call === null ? 'none' : thrown instanceof CallFailed ? thrown.effect : 'unknown';
  if (thrown instanceof CallFailed || thrown instanceof BadRequest) {
    const { message: error } = thrown;
    const failed = { kind: 'failed', error, isFinal: thrown instanceof BadRequest || thrown.isFinal, effect } as const;
    if (!(thrown instanceof AnswerLost) || thrown.cure === null) return failed;
    const reason = `an answer is lost, and the next ones would be: ${thrown.cure}. ${error}`;
    return { ...failed, pause: { kind: 'pause', reason, effect } };
  }
  if (stop.aborted) return call === null ? NOT_MADE : CUT_OFF;
  return outcomeOf(thrown, effect);
}
