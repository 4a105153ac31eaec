/**
 * A generator function answers with the list of what it yields. Each value is copied at its `yield`, since the function
 * may change it and yield it again.
 */
import { deepCopy } from '../../base/collections/deep-copy.ts';
import { classOf } from '../../base/collections/object-kinds.ts';
import type { JobFunction } from './function-context.ts';

/** Wraps a generator function so that it returns a list. Any other function is returned unchanged. */
export function collecting(called: JobFunction<unknown>): JobFunction<unknown> {
  switch (classOf(called)) {
    case 'GeneratorFunction':
      return (input, context) => Array.from(called(input, context) as Iterable<unknown>, deepCopy);
    case 'AsyncGeneratorFunction':
      return async (input, context) => {
        const items: unknown[] = [];
        for await (const item of called(input, context) as AsyncIterable<unknown>) items.push(deepCopy(item));
        return items;
      };
    default:
      return called;
  }
}
