/**
 * Writes the table of routes in docs/reference/http.md from the declarations of the routes. A test checks that the page
 * is current.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { assert } from '../src/base/assert.ts';
import { PACKAGE_DIR } from '../src/base/system/package.ts';
import { ROUTES } from '../src/http/routes.ts';

export const HTTP_PAGE = join(PACKAGE_DIR, 'docs/reference/http.md');

const BEGIN = '<!-- routes: begin. `npx tsx bin/route-reference.ts` writes this part. -->';
const END = '<!-- routes: end -->';

/** Returns the page with a current table between its two marks. */
export function withRoutes(page: string): string {
  const [begin, end] = [page.indexOf(BEGIN), page.indexOf(END)];
  assert(begin !== -1 && end > begin, 'the page has both marks, in order');
  return `${page.slice(0, begin)}${BEGIN}\n\n${routeTable()}\n\n${page.slice(end)}`;
}

/** Each role becomes one row, with its routes in the order of `/openapi.json`, which describes them. */
function routeTable(): string {
  const byRole = new Map<string, string[]>();
  for (const { method, url, access, operation } of ROUTES) {
    if (operation !== null) byRole.set(access.role, [...(byRole.get(access.role) ?? []), `\`${method} ${url}\``]);
  }
  const rows = Array.from(byRole, ([role, routes]) => `| ${role} | ${routes.join(', ')} |`);
  return ['| role | routes |', '|---|---|', ...rows].join('\n');
}

if (process.argv[1] === import.meta.filename) writeFileSync(HTTP_PAGE, withRoutes(readFileSync(HTTP_PAGE, 'utf8')));
