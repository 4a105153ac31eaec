/** Placeholders that cannot be filled, and inputs that would not be read, are refused at the submit. */

import { makeVector, Table } from 'apache-arrow';
import { expect, onTestFinished, test } from 'vitest';
import { exec } from '../../jobs/exec/index.ts';
import { Sql, SqlPlan } from '../../jobs/sql/index.ts';
import type { SqlMetadata } from '../../jobs/sql/settings.ts';
import { writeArrowFile } from '../../src/data/arrow/arrow-file.ts';
import { bytesOf, sourceOf } from '../../src/data/arrow/sources.ts';
import { EXEC } from '../../src/http/jobs/bundled/exec.ts';
import type { HttpContext } from '../../src/http/request/context.ts';
import type { CheckedJob } from '../../src/http/request/request-schema.ts';
import type { StartingJob } from '../../src/jobtype/master.ts';
import type { JobSpec } from '../../src/state/model/job-types.ts';
import { FakeNode, serverOf } from './fake-node.ts';

test.each([
  [{ command: ['mail', '{row.email}'] }, '{row.email} needs one program per row: set perPoint=true'],
  [{ command: ['sh', '-c', 'eval {}'], perPoint: true }, 'would run the value as code'],
  [{ command: ['cat'], stays: true, stdout: 'bytes' }, 'stdout must be log for a program that stays'],
  // biome-ignore lint/suspicious/noTemplateCurlyInString: it is a part of the program
  [{ command: ['find', '-exec', 'node', '-p', '`${row.a}`', '{}', ';'] }, undefined],
  [{ command: ['python', '-c', 'f"{{row.a}}"'], perPoint: false }, undefined],
])('the submit of %j', async (metadata, detail) => {
  const node = new FakeNode();
  node.types = [{ ...node.types[0]!, name: 'exec', isBundled: true, metadataSchema: exec.metadata }];
  const app = serverOf(node);
  onTestFinished(() => app.close());
  const payload = { name: 'exec', start: 0, end: 1, metadata };
  const answer = (await app.inject({ method: 'POST', url: '/v1/jobs', payload })).json();
  expect(answer).toMatchObject(detail === undefined ? { name: 'exec' } : { detail: expect.stringContaining(detail) });
});

test('sql refuses an input, whose row numbers would be taken for keys', async () => {
  const node = new FakeNode();
  node.types = [{ ...node.types[0]!, name: 'sql', isBundled: true, metadataSchema: Sql.metadata }];
  const app = serverOf(node);
  onTestFinished(() => app.close());
  const payload = { name: 'sql', input: 'ids', metadata: Sql.metadata.examples[0] };
  const answer = (await app.inject({ method: 'POST', url: '/v1/jobs', payload })).json();
  expect(answer).toMatchObject({ code: 'BAD_OPTION', detail: expect.stringContaining('use --points @FILE') });
});

test.each([{ statement: ['SELECT 1', "UPDATE t SET a = '{row.name}'"] }, { check: "SELECT '{row.name}'" }])(
  'sql refuses the column in %j before it connects',
  async (fields) => {
    const job = { metadata: { url: 'postgres://app@127.0.0.1:1/shop', table: 't', ...fields }, range: null };
    await expect(new SqlPlan().preflight(job as unknown as StartingJob<SqlMetadata>)).rejects.toThrow(
      '{row.name} is not replaced',
    );
  },
);

test.each([
  [{ input: { hash: '' } }, {}, true],
  [{ input: null, stream: {} }, { stdout: 'bytes' }, true],
  [{ input: null }, {}, false],
  [{ input: { hash: '' } }, { perPoint: false }, false],
  [{ input: { hash: '' } }, { perPoint: true }, false],
  [{ input: { hash: '' } }, { stdin: 'text' }, false],
])('{} over %j with %j is refused: %s', async (points, fields, isRefused) => {
  const job = { metadata: { command: ['find', '-exec', 'rm', '{}', '+'], ...fields } } as unknown as CheckedJob;
  const checked = EXEC.checkColumns!({} as HttpContext, job, { ...points, start: 0, end: 1 } as JobSpec);
  if (isRefused) await expect(checked).rejects.toThrow(/perPoint=true .* perPoint=false/);
  else await expect(checked).resolves.toBeUndefined();
});

test('a column that the input lacks is refused with those that it has', async () => {
  const table = new Table({ id: makeVector(Int32Array.of(1)), 'first name': makeVector(Int32Array.of(2)) });
  const file = await bytesOf(writeArrowFile(sourceOf(...table.batches)));
  const read = ({ start, end }: { start: number; end: number }) => sourceOf(file.subarray(start, end));
  const context = { data: { blobStore: { open: async () => ({ bytes: file.length, read }) } } };
  const check = (word: string, input: object | null = { hash: '' }) => {
    const metadata = { command: ['mail', word], perPoint: true };
    const job = { spec: { name: 'exec', metadata: JSON.stringify(metadata) }, metadata } as unknown as CheckedJob;
    return EXEC.checkColumns!(context as unknown as HttpContext, job, { input, start: 0, end: 1 } as JobSpec);
  };
  await check('{row.first name}');
  await check('{}', null);
  await expect(check('{row.Id}')).rejects.toThrow('no column "Id"; there are {row.id}, {row.first name}');
  await expect(check('{/}')).rejects.toThrow('{/} needs an input with one column');
  await expect(check('{row.id}', null)).rejects.toThrow('submit the job with --input');
});
