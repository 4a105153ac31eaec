import { expect, test } from 'vitest';
import { GIB } from '../../../src/base/units.ts';
import { diskFindings } from '../../../src/protocol/api/findings.ts';

test('a full directory of blobs, a log without room and a lack of inodes are each named', () => {
  const disk = { node: 'n1', totalBytes: 10 * GIB, freeBytes: 9 * GIB, reserveBytes: GIB / 2, roomBytes: 8.5 * GIB };
  const problems = (changes: object) => diskFindings([{ ...disk, ...changes }]).map(({ problem }) => problem);
  expect(problems({ blobs: disk })).toEqual([]);
  expect(problems({ blobs: { totalBytes: GIB, freeBytes: 0 } })).toEqual([expect.stringContaining('--blobs on n1')]);
  expect(problems({ refusesJobs: true })).toEqual([expect.stringContaining('refused while n1 leads')]);
  expect(problems({ freeBytes: 0, freeInodes: 3 })).toEqual([expect.stringContaining('3 inodes are free')]);
});
