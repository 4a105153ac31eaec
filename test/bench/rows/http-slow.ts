/** Calls of a slow service, where each moment with fewer calls in progress counts. */
import { httpCalls } from '../http-calls.ts';

export const benchmark = httpCalls(1_000, 0.95);
