import { expect, test } from 'vitest';
import { errorPattern } from '../../../src/protocol/api/error-groups.ts';

test.each([
  ['user 13: no such customer', 'user 1400: no such customer'],
  ['exit 1: sha256sum: in/a: Permission denied', 'exit 1: sha256sum: /srv/b.txt: Permission denied'],
  ["ENOENT: no such file, open '/tmp/my file'", "ENOENT: no such file, open 'b.txt'"],
  ['order 0b5b8a0e-17aa-4c1e-8000-00000000beef of ada@example.com', 'order f00d1e of bo@example.org'],
  ['crm answered 404 after 1.5 s', 'crm answered 404 after 20 s'],
])('"%s" is like "%s"', (one, other) => {
  expect(errorPattern(one)).toBe(errorPattern(other));
});

test.each([
  ['crm answered 404', 'crm answered 500'],
  ['exit 1: ', 'exit 127: '],
  ['column "email" does not exist', 'column "plan" does not exist'],
  ['in/a: Permission denied', 'in/a: Is a directory'],
])('"%s" is unlike "%s"', (one, other) => {
  expect(errorPattern(one)).not.toBe(errorPattern(other));
});
