import { expect, test } from 'vitest';
import { maySeeContext } from '../../../src/jobtype/calls/parameters.ts';

const functionOf = (source: string) => new Function(`return ${source}`)();

test.each([
  '(rows) => rows',
  'async rows => rows',
  '() => 1',
  'async function score(\n  rows,\n) {}',
  'function* (rows) {}',
  '({ score(rows) {} }).score',
])('%j cannot see its context', (source) => expect(maySeeContext(functionOf(source))).toBe(false));

test.each([
  '(rows, context) => rows',
  '(rows, { point }) => rows',
  'async (rows, context = {}) => rows',
  '(...given) => given',
  'function () { return arguments[1]; }',
  '((rows, context) => rows).bind(null)',
  'new Proxy((rows) => rows, {})',
  '(rows = f(), context) => rows',
])('%j may see its context', (source) => expect(maySeeContext(functionOf(source))).toBe(true));
