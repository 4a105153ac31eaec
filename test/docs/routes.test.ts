/**
 * docs/reference/http.md names each route, as `METHOD /path`, and no other. bin/route-reference.ts writes most
 * of them.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { HTTP_PAGE, withRoutes } from '../../bin/route-reference.ts';
import { SILENT } from '../../src/base/logging/logger.ts';
import { createPrng } from '../../src/base/prng.ts';
import { createHttpServer } from '../../src/http/server.ts';

const PAGE = readFileSync(HTTP_PAGE, 'utf8');

/** Accepts any access: the routes are listed, and none is called. */
const STUB = new Proxy({}, { get: () => STUB }) as never;

test('the table of routes is current', () => {
  expect(PAGE, 'run npx tsx bin/route-reference.ts').toBe(withRoutes(PAGE));
});

test('every route, and no other', async () => {
  const routes: string[] = [];
  const app = createHttpServer({
    api: STUB,
    log: SILENT,
    prng: createPrng(1),
    data: STUB,
    queries: STUB,
    metrics: STUB,
    output: { sweepWith() {}, endSweeps() {} } as never,
  });
  await app.ready();
  // The tree has a line for each part of a path, with its methods at the end of a path.
  const paths = new Set<string>();
  const parts: string[] = [];
  for (const line of app.printRoutes({ commonPrefix: false }).split('\n')) {
    const [, indent = '', part = '', methods] = /^([│ ├└─]*)(\S*)(?: \((.*)\))?/.exec(line) ?? [];
    parts.length = Math.max(0, indent.length / 4 - 1);
    parts.push(part);
    if (methods !== undefined) paths.add(parts.join(''));
  }
  for (const path of [...paths].filter((one) => !one.startsWith('/data/') && one !== '*')) {
    // Every path answers a method that it lacks with those that it has.
    const { headers } = await app.inject({ method: 'OPTIONS', url: path.replaceAll(/:\w+/g, '1') });
    const methods = String(headers.allow).split(', ');
    routes.push(...methods.filter((method) => method !== 'HEAD').map((method) => `${method} ${path}`));
  }
  await app.close();
  const section = PAGE.slice(PAGE.indexOf('## Routes'), PAGE.indexOf('## All requests'));
  const documented = [...section.matchAll(/`([A-Z]+ \/[^`?]*)`/g)].map(([, route]) => route);
  expect(documented.toSorted()).toEqual(routes.toSorted());
});
