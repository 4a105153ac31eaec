import { expect, test } from 'vitest';
import { printable } from '../../../src/protocol/api/output-lines.ts';

test.each([
  ['colours and movements', '\u001b[1;31mred\u001b[0m \u001b[2J\u001b[10;5Hmoved\u009b2K', 'red moved'],
  ['a window title and a link', '\u001b]0;title\u0007a \u001b]8;;http://x\u001b\\link', 'a link'],
  ['other escapes', '\u001bc\u001b(Btext\u001b7', 'text'],
  ['single control characters', 'a\u0000b\u0007c\u0008d\te', 'a b c d\te'],
  ['text that only looks like one', '[31m ]0; \u001b[31mtext\u0007', '[31m ]0; text '],
  ['a password', 'postgres://me:hunter2@db', 'postgres://me:***@db'],
])('text for a terminal has no %s', (_what, printed, shown) => {
  expect(printable(printed)).toBe(shown);
});
