/** How the rows of a task reach its thread: in the answer or in files. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { sourceOf } from '../../../src/data/arrow/sources.ts';
import { SENT_BYTES_MAX, TaskInputs } from '../../../src/worker/jobhost/node/task-inputs.ts';
import type { DataAnswer } from '../../../src/worker/jobhost/protocol/data-messages.ts';
import { pieceFile } from '../../../src/worker/jobhost/protocol/spool-files.ts';

async function firstPiece(bytes: number) {
  const spool = mkdtempSync(join(tmpdir(), 'polaris-inputs-'));
  onTestFinished(() => rmSync(spool, { recursive: true }));
  const content = Buffer.alloc(bytes, 'rows');
  const answers: DataAnswer[] = [];
  const open = () => sourceOf(content.subarray(0, 9), content.subarray(9));
  await new TaskInputs({ spool, open, answer: (answer) => answers.push(answer) }).read(1, { of: 'checkpoint' });
  return { spool, content, answers };
}

test('a small source comes in the answer, and costs no file', async () => {
  const { spool, content, answers } = await firstPiece(SENT_BYTES_MAX);
  expect(answers).toEqual([{ kind: 'piece', reader: 1, piece: 1, isLast: true, content }]);
  expect(readdirSync(spool)).toEqual([]);
});

test('a larger source is in a file from its first byte on', async () => {
  const { spool, content, answers } = await firstPiece(SENT_BYTES_MAX + 1);
  expect(answers).toEqual([{ kind: 'piece', reader: 1, piece: 1, isLast: true }]);
  expect(readFileSync(pieceFile(spool, 1, 1)).equals(content)).toBe(true);
});
