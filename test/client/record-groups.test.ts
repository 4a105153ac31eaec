import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { LINE_BYTES_MAX } from '../../src/base/limits.ts';
import { RecordCutter, recordGroups } from '../../src/client/record-groups.ts';

async function* pipeOf(...pieces: readonly (string | Error)[]): AsyncGenerator<Uint8Array> {
  for (const piece of pieces) {
    if (piece instanceof Error) throw piece;
    yield Buffer.from(piece);
    await nextTurn();
  }
}

/** The groups for a consumer that takes each as soon as it has arrived. */
async function groupsOf(source: AsyncIterable<Uint8Array>, isCsv = false): Promise<string[]> {
  const groups: string[] = [];
  for await (const group of recordGroups(source, new RecordCutter(isCsv))) groups.push(Buffer.from(group).toString());
  return groups;
}

describe('groups of records', () => {
  test('have whole lines, and the last one needs no end', async () => {
    expect(await groupsOf(pipeOf('one\ntw', 'o\nthr', 'ee'))).toEqual(['one\n', 'two\n', 'three']);
    expect(await groupsOf(pipeOf(''))).toEqual([]);
  });

  test('of CSV begin with the header, and quoted cells may have line ends', async () => {
    const pipe = pipeOf('a,b\n1,"x\n', 'y"\n2,"""', '\n"\n3,z\n');
    expect(await groupsOf(pipe, true)).toEqual(['a,b\n1,"x\ny"\n', 'a,b\n2,"""\n"\n3,z\n']);
  });

  test.each([
    ['a,b\n', '1,5" nail\n'],
    ['a,b\n', '1,x;"y\n'],
    ['a;b\r\n', '1;"x\ny"\r\n'],
    ['a, b\n', '1, "x\ny"\n'],
    ['\n\r\na,b\n', '1,x\n'],
    ['\ufeff"a\nb",c\n', '1,x\n'],
  ])('of CSV with the header %j wait for the row %j, and no longer', async (header, row) => {
    expect(await groupsOf(pipeOf(...header, ...row, ...row), true)).toEqual([header + row, header + row]);
    expect(await groupsOf(pipeOf(header), true)).toEqual([header]);
  });

  test('have what has arrived while the consumer was busy', async () => {
    const taken: string[] = [];
    for await (const group of recordGroups(pipeOf('1\n', '2\n', '3\n', '4\n', '5\n'), new RecordCutter(false))) {
      taken.push(Buffer.from(group).toString());
      for (let turn = 0; taken.length === 1 && turn < 20; turn++) await nextTurn();
    }
    expect(taken).toEqual(['1\n', '2\n3\n4\n5\n']);
  });

  test('come before the error of their source', async () => {
    const taken: string[] = [];
    const read = async (): Promise<void> => {
      for await (const group of recordGroups(pipeOf('one\nhalf a li', new Error('broken')), new RecordCutter(false))) {
        taken.push(Buffer.from(group).toString());
      }
    };
    await expect(read()).rejects.toThrow('broken');
    expect(taken).toEqual(['one\n']);
  });

  test('have no record above the maximum length', async () => {
    const endless = pipeOf('x'.repeat(LINE_BYTES_MAX), 'x');
    await expect(groupsOf(endless)).rejects.toMatchObject({ code: 'BAD_DATA' });
  });
});
