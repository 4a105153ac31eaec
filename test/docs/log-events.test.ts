/**
 * docs/reference/errors.md names each event that a node logs, and no other.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';

const ROOT = resolve(import.meta.dirname ?? '.', '../..');
const PAGE = readFileSync(join(ROOT, 'docs/reference/errors.md'), 'utf8');

/** The arguments of a call, up to its closing bracket. */
function argumentsFrom(text: string, start: number): string {
  let depth = 1;
  let at = start;
  for (; depth > 0; at++) {
    if ('([{'.includes(text[at] ?? '')) depth++;
    else if (')]}'.includes(text[at] ?? ')')) depth--;
  }
  return text.slice(start, at - 1);
}

function eventsIn(text: string): string[] {
  return [...text.matchAll(/\blog\??\.(?:debug|info|warn|error)\(/g)].map((call) => {
    const words = argumentsFrom(text, call.index + call[0].length);
    return /'([^']+)',?\s*$/.exec(words)?.[1] ?? `the event of ${words}`;
  });
}

/** The changes of the replicated state are logged by their kind. */
function stateEvents(): string[] {
  const events = readFileSync(join(ROOT, 'src/state/model/events.ts'), 'utf8');
  return [...events.matchAll(/^ {2}'([^']+)':/gm)].map(([, kind = '']) => kind);
}

test('every event, and no other', () => {
  const sources = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' }).filter((path) =>
    path.endsWith('.ts'),
  );
  const logged = sources.flatMap((path) => eventsIn(readFileSync(join(ROOT, 'src', path), 'utf8')));
  const tables = PAGE.slice(PAGE.indexOf('### Logged errors')).matchAll(/^\| ([^|]+) \| ([^|]+) \|$/gm);
  // The last table has the events in its second column.
  const cells = [...tables].map(([, first = '', second = '']) => (first.startsWith('`') ? first : second));
  const documented = cells.flatMap((cell) => [...cell.matchAll(/`([^`]+)`/g)].map(([, event = '']) => event));
  expect(documented.toSorted()).toEqual([...new Set([...logged, ...stateEvents()])].toSorted());
});
