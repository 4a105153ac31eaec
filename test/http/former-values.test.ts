/** Sent code keeps the values of a job that has no edition. */
import { expect, test } from 'vitest';
import { newJobCode } from '../../src/client/code/code-sender.ts';
import { checkValuesKept, withValuesOf } from '../../src/http/jobs/upgrade/former-values.ts';
import type { Archive } from '../../src/jobtype/code/archive.ts';
import { describeExports } from '../../src/jobtype/exported-type.ts';
import { EDITION } from '../../src/state/model/edition.ts';
import type { CodeTraits, JobCode } from '../../src/state/model/job-code.ts';
import { sentCode } from '../golden/values.ts';
import { specOf } from '../state/fixtures.ts';

const CODE = sentCode('1');
const withTraits = (traits: Partial<CodeTraits>): JobCode => ({ ...CODE, traits: { ...CODE.traits, ...traits } });

test('new code of a stored job cannot drop plainValues unnoticed', () => {
  const stored = specOf({ code: withTraits({ plainValues: true }) });
  expect(() => checkValuesKept(stored, CODE)).toThrow('must keep `static plainValues = true`');
  checkValuesKept(stored, withTraits({ plainValues: true }));
  checkValuesKept(stored, withTraits({ arrowValues: true }));
  checkValuesKept({ ...stored, edition: EDITION }, CODE);
});

test('a job that reuses the rows of a stored job gets its values, unless the code has changed', () => {
  const stored = specOf({ code: CODE });
  const editionWith = (code: JobCode) => withValuesOf(stored, specOf({ code, edition: EDITION })).edition;
  expect([editionWith(CODE), editionWith(sentCode('2'))]).toEqual([undefined, EDITION]);
});

test.each([
  ['reads rows by default', {}, 'orders', EDITION],
  ['reads no rows', {}, undefined, undefined],
  ['asks for Arrow', { arrowValues: true }, 'orders', EDITION],
  ['asks for plain values', { plainValues: true }, 'orders', undefined],
])('a client names the edition only if its job needs it: a type that %s', (_, fields, input, edition) => {
  class Client {
    work() {}
  }
  const archive = { manifest: { description: describeExports({ Client: Object.assign(Client, fields) }) } } as Archive;
  expect(newJobCode({ input }, archive, { code: { version: CODE.version } }).code?.edition).toBe(edition);
});
