import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { SILENT } from '../../src/base/logger.ts';
import { OutputStore } from '../../src/output/output-store.ts';
import { readPage } from '../../src/output/reads.ts';
import { testDirectory } from '../support/test-directory.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

function open(limits = {}) {
  const directory = testDirectory();
  return { directory, store: new OutputStore({ directory, log: SILENT, ...limits }) };
}

function print(store: OutputStore, job: string, epoch: number, text: string): void {
  const place = { attempt: 1, start: epoch, end: epoch + 1, worker: 'n1', kind: 'log', dropped: 0 } as const;
  store.print(job, { epoch, ...place, text });
  store.ended(job, epoch, 'complete');
}

test('many tasks that print at once stay within the limit of their job, and every line is there or counted', async () => {
  const { store } = open({ jobBytesMax: 2 * MIB });
  const total = 30_000;
  for (let epoch = 1; epoch <= total; epoch++) print(store, 'job', epoch, 'x'.repeat(KIB));
  await store.stop();
  print(store, 'job', total + 1, 'last');
  await store.stop();
  expect(store.bytes).toBeLessThanOrEqual(2 * MIB);
  let count = 0;
  const query = { order: 'time', after: null, range: null, since: 0, charactersMax: 10 * MIB } as const;
  for (const { kind, text } of (await readPage(store.open('job'), query)).records) {
    count += kind === 'dropped' ? Number(text) : 1;
  }
  expect(count).toBe(total + 1);
});

test('the output of a job is deleted with its record, and not while no leader can tell', async () => {
  const { store, directory } = open();
  for (const job of ['kept', 'gone']) print(store, job, job.length, 'text');
  await store.stop();
  await store.sweep(async () => null);
  expect(readdirSync(directory)).toHaveLength(2);
  await store.sweep(async () => new Set(['kept']));
  expect(readdirSync(directory)).toEqual([expect.stringMatching(/^kept\./)]);
});
