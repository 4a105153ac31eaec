// @module-tag process
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { describe, expect, it } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import { type CollectBench, openCollectBench } from './collect-bench.ts';

const DATASETS: Readonly<Record<string, number>> = { books: 40, trades: 2 };

function plan(bench: CollectBench, metadata: object) {
  const rows = async (name: string): Promise<number> => {
    const count = DATASETS[name];
    if (count === undefined) throw new PolarisError('NOT_FOUND', `there is no dataset "${name}"`);
    return count;
  };
  const request = { job: 'planned-job', name: 'planning', metadata: JSON.stringify(metadata), memoryMb: null, rows };
  return bench.executor.planner.plan(request);
}

function errorLike(code: string, detail: string | RegExp): object {
  return expect.objectContaining({ code, detail: typeof detail === 'string' ? detail : expect.stringMatching(detail) });
}

describe('a Master that plans', () => {
  it('returns a range, an input, or some rows of an input', async () => {
    const bench = await openCollectBench();
    expect(await plan(bench, { plan: { start: 3, end: 9 } })).toEqual({ input: null, start: 3, end: 9 });
    expect(await plan(bench, { plan: { input: 'books' } })).toEqual({ input: 'books', start: null, end: null });
    const some = { input: 'books', start: 1, end: 2 };
    expect(await plan(bench, { plan: some })).toEqual(some);
    expect(bench.hosts).toBe(1);
  });

  it('returns rows of its own, in a file that is removed when the plan is wrong', async () => {
    const bench = await openCollectBench();
    const { rowsPath = '', ...points } = await plan(bench, { how: 'rows', plan: {} });
    expect(points).toEqual({ input: null, start: null, end: null });
    expect(readFileSync(rowsPath).includes('coffee')).toBe(true);
    rmSync(rowsPath);
    await expect(plan(bench, { how: 'rows', plan: { end: 0.5 } })).rejects.toEqual(errorLike('BAD_PLAN', /end of its/));
    expect(readdirSync(dirname(rowsPath))).toEqual([]);
  });

  it('can ask for the number of rows of datasets', async () => {
    const bench = await openCollectBench();
    const planned = await plan(bench, { how: 'ask', names: ['books', 'trades'] });
    expect(planned).toEqual({ input: null, start: 0, end: 42 });
  });

  it('fails with NOT_FOUND when it asks for a missing dataset', async () => {
    const bench = await openCollectBench();
    const missing = plan(bench, { how: 'ask', names: ['books', 'brooks'] });
    await expect(missing).rejects.toEqual(errorLike('NOT_FOUND', 'there is no dataset "brooks"'));
  });

  it('fails with BAD_PLAN when it throws or returns an invalid plan', async () => {
    const bench = await openCollectBench();
    const prefix = 'the Master of "planning": ';
    await expect(plan(bench, { how: 'throw' })).rejects.toEqual(errorLike('BAD_PLAN', `${prefix}no plan`));
    await expect(plan(bench, { plan: 7 })).rejects.toEqual(errorLike('BAD_PLAN', `${prefix}its plan is not an object`));
    await expect(plan(bench, { plan: { start: 1 } })).rejects.toEqual(errorLike('BAD_PLAN', /neither an input nor/));
    await expect(plan(bench, { plan: { input: 'books', rows: 1 } })).rejects.toEqual(errorLike('BAD_PLAN', /"rows"/));
    await expect(plan(bench, { plan: { start: 0, end: 1.5 } })).rejects.toEqual(
      errorLike('BAD_PLAN', /end of its plan/),
    );
  });

  it('fails when it kills its host, and the next plan gets a new host', async () => {
    const bench = await openCollectBench();
    await expect(plan(bench, { how: 'kill' })).rejects.toEqual(errorLike('BAD_PLAN', /SIGKILL/));
    expect(await plan(bench, { plan: { start: 0, end: 1 } })).toMatchObject({ end: 1 });
    expect(bench.hosts).toBe(2);
  });
});
