/**
 * What the routes promise. After a change that is meant, `npx vitest run test/http/routes.test.ts -u` renews both
 * files.
 */
import { expect, expectTypeOf, test } from 'vitest';
import { openapiDocument } from '../../src/http/openapi/document.ts';
import type { Access } from '../../src/http/route/route.ts';
import { ROUTES } from '../../src/http/routes.ts';
import { outline, type Paths } from './openapi-outline.ts';

test('every route has the role, the namespace and the flags that were reviewed', async () => {
  const rows = ROUTES.map(({ url, method, access: { role, namespace, showsMetadata, submits } }) =>
    row(url, method, role, namespace, [showsMetadata && 'showsMetadata', submits && 'submits']),
  );
  const lines = [row('path', 'method', 'role', 'namespace', ['flags']), ...rows.toSorted()];
  await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot('../golden/routes.txt');
});

test('a route does not compile without its role, its namespace, and whether it shows metadata', () => {
  type Decided = { role: 'read'; namespace: 'request'; showsMetadata: false };
  expectTypeOf<Decided>().toExtend<Access>();
  expectTypeOf<Omit<Decided, 'role'>>().not.toExtend<Access>();
  expectTypeOf<Omit<Decided, 'namespace'>>().not.toExtend<Access>();
  expectTypeOf<Omit<Decided, 'showsMetadata'>>().not.toExtend<Access>();
  // A request without a token has no namespace.
  expectTypeOf<Omit<Decided, 'role'> & { role: 'none' }>().not.toExtend<Access>();
});

function row(url: string, method: string, role: string, namespace: string, flags: readonly unknown[]): string {
  const cells = [url.padEnd(36), method.padEnd(7), role.padEnd(8), namespace.padEnd(10), ...flags.filter(Boolean)];
  return cells.join(' ').trimEnd();
}

test('/openapi.json has the operations, parameters and answers that were reviewed', async () => {
  const { paths } = openapiDocument(ROUTES);
  await expect(outline(paths as Paths)).toMatchFileSnapshot('../golden/openapi.txt');
});
