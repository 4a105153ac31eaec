/**
 * The `preflight` of a job's Master at its submit.
 *
 * The node that receives the request runs it if it has the job type, and tells the leader in a header; otherwise the
 * leader runs it. A job that needs no plan at its submit must not depend on a service, so an outage or a slow check
 * postpones the preflight to the start of the job.
 */

import { unescape as unescapeQuery } from 'node:querystring';
import type { FastifyRequest } from 'fastify';
import { CLIENT_TIMEOUT_MS, CLIENT_TRY_MS } from '../../base/limits.ts';
import type { JobId } from '../../base/types.ts';
import type { PreflightOrder } from '../../protocol/interfaces/env.ts';
import { joinPrepared } from '../../state/model/prepared-fields.ts';
import { passingCause } from '../../worker/jobhost/masters/master-answers.ts';
import type { Planner } from '../../worker/jobhost/masters/master-planner.ts';
import { typeOfJob } from '../code/sent-code.ts';
import type { HttpContext } from '../request/context.ts';
import { isForwarded } from '../request/forward.ts';
import type { CheckedJob, PreflightOutcome } from '../request/request-schema.ts';
import { checkTyped, deliveryOf } from './type-check.ts';

/** Timeout of a preflight. It is shorter than two attempts of a client, so that the second one gets the answer. */
export const PREFLIGHT_WAIT_MS = 2 * CLIENT_TRY_MS - 1_000;

/** These carry the outcome to the leader. They count only in a forwarded request. */
const HEADER = 'polaris-preflight';
const FIELDS_HEADER = 'polaris-prepared-fields';

/**
 * Recent preflights that a client's retry can join, keyed by the node's planner and the order. Each is removed within
 * PREFLIGHT_WAIT_MS + CLIENT_TIMEOUT_MS.
 */
const recent = new WeakMap<Planner, Map<string, Promise<PreflightOutcome>>>();

/**
 * The job with the outcome of its preflight; unchanged if it has one, or if this node cannot run it.
 *
 * @param mayPostpone false if a plan follows, which needs the same services.
 * @throws PolarisError BAD_PLAN, OVERLOADED, and as `checkTyped`
 */
export async function withPreflight(
  { api, planner, namespace }: HttpContext,
  { id, job }: { readonly id: JobId; readonly job: CheckedJob },
  mayPostpone: boolean,
): Promise<CheckedJob> {
  const { name, code, metadata, options } = job.spec;
  const type = typeOfJob(api, job);
  if (job.preflight !== undefined || planner === undefined || type?.preflights !== true) return job;
  await checkTyped(api, type, job);
  const range = job.input === null ? job.range : null;
  const startsLater = !options.dryRun && (options.after !== null || options.at !== null);
  const delivery = deliveryOf(type, job);
  const order = {
    job: id,
    name,
    namespace,
    metadata,
    memoryMb: options.memoryMb,
    delivery,
    range,
    ...(startsLater && { startsLater }),
    ...(code && { code }),
  };
  const preflight = mayPostpone
    ? await joined(planner, order, () => checkInTime(planner, order))
    : { isPostponed: false, ...(await planner.preflight(order)) };
  return { ...job, preflight, ...joinPrepared(job.preparedFields, preflight.preparedFields) };
}

/** Returns the headers that tell the leader that the preflight has run, and what it and the plan have changed. */
export function preflightHeaders({ preflight, preparedFields }: CheckedJob): Readonly<Record<string, string>> {
  return {
    ...(preflight && { [HEADER]: preflight.isPostponed ? 'postponed' : 'passed' }),
    ...(preparedFields && { [FIELDS_HEADER]: encodeURI(preparedFields.join()) }),
  };
}

/** The job with the preflight of the node that forwarded it. That node keeps the warnings. */
export function withForwardedPreflight(job: CheckedJob, request: FastifyRequest): CheckedJob {
  if (!isForwarded(request)) return job;
  const { [HEADER]: told, [FIELDS_HEADER]: fields = '' } = request.headers;
  const preflight = told !== undefined && { preflight: { isPostponed: told !== 'passed', warnings: [] } };
  return { ...job, ...preflight, ...joinPrepared(unescapeQuery(String(fields)).split(',')) };
}

/**
 * Lets a repeated request share the preflight of the first. A client retries after CLIENT_TRY_MS, and would never get
 * an answer if a slower check restarted each time.
 */
function joined(
  planner: Planner,
  order: PreflightOrder,
  check: () => Promise<PreflightOutcome>,
): Promise<PreflightOutcome> {
  const checks = recent.get(planner) ?? new Map<string, Promise<PreflightOutcome>>();
  recent.set(planner, checks);
  const key = JSON.stringify(order);
  const known = checks.get(key);
  if (known !== undefined) return known;
  const beganAt = performance.now();
  const outcome = check().finally(() => {
    if (performance.now() - beganAt < CLIENT_TRY_MS / 2) checks.delete(key);
    else setTimeout(() => checks.delete(key), CLIENT_TIMEOUT_MS).unref();
  });
  checks.set(key, outcome);
  return outcome;
}

function checkInTime(planner: Planner, order: PreflightOrder): Promise<PreflightOutcome> {
  const postponed = (why: string): PreflightOutcome => ({
    isPostponed: true,
    warnings: [`the job is checked when it starts, because its preflight could not run now: ${why}`],
  });
  return new Promise((resolve, reject) => {
    const late = new AbortController();
    const timer = setTimeout(() => {
      late.abort();
      resolve(postponed(`no answer within ${PREFLIGHT_WAIT_MS / 1_000} s`));
    }, PREFLIGHT_WAIT_MS);
    void planner
      .preflight(order, late.signal)
      .then(
        (passed) => resolve({ isPostponed: false, ...passed }),
        (thrown: unknown) => {
          const cause = passingCause(thrown);
          if (cause === null) reject(thrown);
          else resolve(postponed(cause));
        },
      )
      .finally(() => clearTimeout(timer));
  });
}
