/**
 * docs/reference/sdk.md names every value that the package exports, every method of the SDK client and every member of
 * TaskContext. Types are left to the declarations. The comment of each method has an example, which editors show.
 */

import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { AccessTokens } from '../../src/client/access-tokens.ts';
import { Datasets } from '../../src/client/datasets.ts';
import { Keys } from '../../src/client/keys.ts';
import { NamedLimits } from '../../src/client/named-limits.ts';
import { Namespaces } from '../../src/client/namespaces.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { Queries } from '../../src/client/query.ts';
import { Results } from '../../src/client/results.ts';
import { Streams } from '../../src/client/streams.ts';

const read = (path: string) => readFileSync(resolve(import.meta.dirname ?? '.', '../..', path), 'utf8');
const PAGE = read('docs/reference/sdk.md');

/** Names that appear nowhere in code on the page. */
function missing(names: readonly string[]): string[] {
  const code = [...PAGE.matchAll(/```ts\n([\s\S]*?)```|`([^`\n]+)`/g)].map(([text]) => text).join('\n');
  return names.filter((name) => !new RegExp(`\\b${name}\\b`).test(code));
}

test.each([
  ['src/index.ts', 10],
  ['src/client/testing/index.ts', 1],
])('every value that %s exports', (path, count) => {
  const lists = [...read(path).matchAll(/^export \{([^}]*)\}/gm)];
  const names = lists.flatMap(([, list = '']) => list.split(',').map((name) => name.trim()));
  const values = names.filter((name) => name !== '' && !name.startsWith('type '));
  expect(values.length).toBeGreaterThan(count);
  expect(missing(values)).toEqual([]);
});

test.each([
  ['polaris-client.ts', PolarisClient],
  ['datasets.ts', Datasets],
  ['results.ts', Results],
  ['keys.ts', Keys],
  ['streams.ts', Streams],
  ['query.ts', Queries],
  ['access-tokens.ts', AccessTokens],
  ['named-limits.ts', NamedLimits],
  ['namespaces.ts', Namespaces],
])('every method in %s, with an example in its comment', (file, type) => {
  const methods = Object.getOwnPropertyNames(type.prototype).filter((name) => name !== 'constructor');
  expect(missing(methods)).toEqual([]);
  const source = read(`src/client/${file}`);
  const hasExample = (name: string): boolean =>
    new RegExp(`\\* \`\`\`\\n(?: {3}\\*.*\\n)* {3}\\*/\\n {2}(?:async )?\\*?${name}[(<]`).test(source);
  expect(methods.filter((name) => !hasExample(name))).toEqual([]);
});

test('every member of TaskContext', () => {
  const body = /interface TaskContext[^{]*\{\n([\s\S]*?)\n\}/.exec(read('src/jobtype/client.ts'))?.[1] ?? '';
  const members = [...body.matchAll(/^ {2}(?:readonly )?(\w+)[(:?]/gm)].map(([, name = '']) => name);
  expect(members.length).toBeGreaterThan(15);
  expect(missing(members)).toEqual([]);
});
