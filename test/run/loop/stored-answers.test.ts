/** The way of answers from the reports of a script into the files of outputs. */
import { buffer } from 'node:stream/consumers';
import { tableFromIPC } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../../src/base/limits.ts';
import { type Answer, encodeAnswers } from '../../../src/client/loop/protocol.ts';
import { RowLedger } from '../../../src/run/loop/row-ledger.ts';
import { type AnswerStore, storeAnswers } from '../../../src/run/loop/stored-answers.ts';

const answerOf = (length: number | null, row: number): Answer => [
  row,
  length === null ? null : Buffer.alloc(length, `${row} `),
];
const textOf = ([row, bytes]: Answer) => [row, bytes && Buffer.from(bytes).toString('latin1')] as const;

/** Takes the rows in two parts, the second one first, and expects to find each answer in the file of its output. */
async function expectStored(reports: readonly (readonly Answer[])[], cut: number): Promise<void> {
  const answers = reports.flat();
  const ledger = new RowLedger(answers.length, () => {});
  for (const report of reports) {
    const body = new Uint8Array(encodeAnswers(report));
    ledger.receive({ type: 'rows', call: 0, begun: [], failed: [], count: report.length }, body);
  }
  const stored = new Map<number, string | null>();
  const store = async (source: AsyncIterable<Uint8Array>) => {
    for (const { point, answer } of tableFromIPC(await buffer(source))) {
      const [row, piece] = textOf([point, answer]);
      stored.set(row, stored.has(row) ? `${stored.get(row)}${piece}` : piece);
    }
    return {};
  };
  const parts = [...ledger.take({ start: cut, end: answers.length }), ...ledger.take({ start: 0, end: cut })];
  for (const { range, outcome } of parts) {
    if (outcome.kind === 'done') await storeAnswers({ store } as unknown as AnswerStore, range, outcome.result!.runs);
  }
  expect(stored.size).toBe(answers.length);
  expect(answers.map(textOf).filter(([row, text]) => stored.get(row) !== text)).toHaveLength(0);
  expect(ledger.heldBytes).toBe(0);
}

test('each row keeps its answer, however the reports and the leases divide the rows', async () => {
  const rows = fc.array(fc.record({ length: fc.option(fc.nat(9)), isLate: fc.boolean() }), { maxLength: 40 });
  await fc.assert(
    fc.asyncProperty(rows, fc.nat(), async (given, pick) => {
      const answers = given.map(({ length }, row) => answerOf(length, row));
      const reports = [false, true].map((isLate) => answers.filter(([row]) => given[row]!.isLate === isLate));
      await expectStored(reports, pick % (given.length + 1));
    }),
  );
});

test('the answers of one report may fill several batches, and so may one answer', async () => {
  const lengths = [
    ...Array<number>(BATCH_ROWS + 9).fill(3),
    null,
    2 * BATCH_BYTES_TARGET + 1,
    0,
    BATCH_BYTES_TARGET,
    5,
  ];
  await expectStored([lengths.map(answerOf)], 2);
});
