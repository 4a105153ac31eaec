/** Calls of a fast service, where the cost of each call counts. */
import { httpCalls } from '../http-calls.ts';

export const benchmark = httpCalls(50, 0.9);
