/**
 * docs/reference/errors.md has the errors of the error table. REWRITE=1 updates the page; check its diff before the
 * commit.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { ERRORS, type ErrorCode } from '../../src/base/errors.ts';

const PAGE = resolve(import.meta.dirname ?? '.', '../../docs/reference/errors.md');
const CODES = Object.keys(ERRORS) as ErrorCode[];
const CODES_PART = /(?<=<!-- codes: begin -->\n).*(?=<!-- codes: end -->)/s;
/** Many texts end with this clause, and the page says it once. */
const DETAIL_CLAUSE = /; the detail (says|names|lists) [^.]*(?=\.)/;

/** The page has the remedies of these errors, which need an operator. The others are explained where they occur. */
const EXPLAINED_STATUSES = [403, 500];

/** Errors with the same status, exit code and advice to retry share a row. */
function codeLists(): string {
  const codes = CODES.toSorted((one, other) => ERRORS[one].status - ERRORS[other].status);
  const rows = new Map<string, string[]>();
  for (const code of codes) {
    const { status, exit, retry } = ERRORS[code];
    const head = `| ${status}${retry ? ', retryable' : ''} | ${exit} |`;
    rows.set(head, [...(rows.get(head) ?? []), `\`${code}\``]);
  }
  const explained = codes.filter((code) => EXPLAINED_STATUSES.includes(ERRORS[code].status));
  return [
    '',
    '| HTTP status | exit code | codes |',
    '|---|---|---|',
    ...Array.from(rows, ([head, names]) => `${head} ${names.join(', ')} |`),
    '',
    'These usually need an operator:',
    '',
    ...explained.map((code) => `- \`${code}\`: ${ERRORS[code].text.replace(DETAIL_CLAUSE, '')}`),
    '\n',
  ].join('\n');
}

if (process.env['REWRITE'] === '1') writeFileSync(PAGE, readFileSync(PAGE, 'utf8').replace(CODES_PART, codeLists));

test('the page has every error of the table with its status, and no other', () => {
  expect(CODES_PART.exec(readFileSync(PAGE, 'utf8'))?.[0]).toBe(codeLists());
});

test('exit codes keep to the list that the CLI promises', () => {
  const promised = [0, 1, 2, 3, 4, 5, 6, 70];
  expect(CODES.filter((code) => !promised.includes(ERRORS[code].exit))).toEqual([]);
});
