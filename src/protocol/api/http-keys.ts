/**
 * The check of a user's own idempotency key, for `http` and the service step of a backfill.
 */
import { PolarisError } from '../../base/errors.ts';

const KEY_HEADER = /idempoten.*(?:key|token|id)$/i;
const OF_CALL = /\{(?:point|start|end|rows|rows?\.[^{}]+)\}/;

interface Request {
  readonly method?: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

/**
 * Refuses a key that several calls would share. A service applies only the first of them, and replays its answer.
 * @throws PolarisError BAD_METADATA
 */
export function checkKeysDiffer({ body, method = body === undefined ? 'GET' : 'POST', headers = {} }: Request): void {
  if (method === 'GET' || method === 'HEAD') return;
  const [name] =
    Object.entries(headers).find(([name, value]) => KEY_HEADER.test(name) && value !== '' && !OF_CALL.test(value)) ??
    [];
  if (name === undefined) return;
  const why = `the header ${name} is the same in all calls, so the service would apply only one`;
  throw new PolarisError('BAD_METADATA', `${why}; add a placeholder such as {row.id}, or leave the header out`);
}
