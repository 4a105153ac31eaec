import { expect, test } from 'vitest';
import { failuresCsv } from '../../../src/protocol/api/failures-csv.ts';

test.each([
  ['=1+1', "'=1+1"],
  ['+1', "'+1"],
  ['-1', "'-1"],
  ['@SUM(A1)', "'@SUM(A1)"],
  ['  =1+1', "'  =1+1"],
  ['＝1+1', "'＝1+1"],
  ['\tx', "'\tx"],
  ['exit 1;=1+1', "exit 1;'=1+1"],
  ['exit 1\n=1+1', `"exit 1\n'=1+1"`],
  ['a=1; b-c', 'a=1; b-c'],
])('the error %j is the cell %j, and a negative point stays a number', (error, cell) => {
  const failed = [{ start: -2, end: -1, attempts: 1, worker: 'n1', at: 'T', error }];
  expect([...failuresCsv({ failed, uncertain: [] })][1]).toBe(`failed,-2,-1,1,n1,,T,${cell}\r\n`);
});
