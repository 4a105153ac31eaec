/** The plain states that each version has saved are restored. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { Batches } from '../../../../src/jobtype/master.ts';
import { readState } from '../../../../src/worker/jobhost/masters/master-files.ts';
import { restoreChecked } from '../../../../src/worker/jobhost/masters/restore-check.ts';
import { STATE_SAMPLES } from './samples.ts';

const FOLDER = import.meta.dirname;
type Name = keyof typeof STATE_SAMPLES;

test.each(readdirSync(FOLDER).filter((file) => file.endsWith('.arrow')))('the state %s is restored', async (file) => {
  const name = file.split(/[-.]/)[1] as Name;
  let value: unknown;
  const master = {
    state: () => value as Batches,
    restore(saved: unknown) {
      value = saved;
    },
  };
  const called = { master, isPlain: true };
  const difference = await restoreChecked(called, readState(called, join(FOLDER, file)));
  if (name === 'instances') {
    expect([value, difference]).toStrictEqual([[{ sum: 4 }], expect.stringContaining('instances of Mean')]);
    return;
  }
  expect([value, difference]).toStrictEqual([STATE_SAMPLES[name], null]);
  const { open, all } = value as (typeof STATE_SAMPLES)['value'];
  expect(all?.[1]).toBe(open);
});
