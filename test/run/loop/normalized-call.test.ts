import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { encodeAnswer } from '../../../src/client/loop/answer-codec.ts';
import type { Normalized } from '../../../src/client/loop/normalized.ts';
import type { OpenCall } from '../../../src/client/loop/protocol.ts';
import {
  alignRecords,
  type Comparable,
  inheritedUse,
  keepsOtherCredential,
  normalizedRecord,
  otherAccount,
  volatileUseOf,
} from '../../../src/run/loop/normalized-call.ts';
import { settingDigests } from '../../../src/run/loop/settings.ts';
import { testDirectory } from '../../support/test-directory.ts';

const NORMALIZED: Normalized = { code: 'same', settings: {}, account: '', credentials: [], assigned: {}, folder: null };
const FINISHED = { finishedAt: 1 };
const ID = '483920175';

function recordOf(code: string, normalized: Partial<Normalized> = {}, fields: Partial<Comparable> = {}) {
  const identity = {
    title: 'score',
    text: '',
    file: null,
    values: '',
    code,
    rows: 'rows',
    variables: {},
    settings: {},
  };
  return {
    ...identity,
    normalized: normalizedRecord({ ...NORMALIZED, ...normalized }),
    finishedAt: null,
    isUsed: false,
    ...fields,
  };
}
type Recorded = ReturnType<typeof recordOf>;

const withToken = (token: string, fields = {}) => recordOf(token, { credentials: [token] }, fields);
const ofJob = (id: string, fields = {}) =>
  recordOf(
    id,
    { assigned: { JOB: id }, settings: { $JOB: '<JOB>' } },
    { settings: settingDigests({ $JOB: id }), ...fields },
  );

function codesFor(call: Recorded, records: readonly Recorded[], program: OpenCall['program'] = 'script'): string {
  return alignRecords(records, call, { name: null, program })
    .map(({ code }) => code)
    .join();
}

test('a record gets the digests of a call if only the source of Node.js differs', () => {
  const described = { variables: { read: 'h20', rate: 'h1', helper: 'h1' }, fields: { rate: 'a' }, file: 'f' };
  const earlier = recordOf('old', { code: 'old' }, described);
  const codeWith = (changes: object, builtins = ['read']) => {
    const variables = { ...described.variables, read: 'h24' };
    const call = recordOf('new', { code: 'new' }, { ...described, variables, ...changes });
    return alignRecords([earlier], call, { name: null, program: 'script', builtins })[0]!.code;
  };
  expect(codeWith({})).toBe('new');
  expect(codeWith({}, [])).toBe('old');
  expect(codeWith({ file: 'edited' })).toBe('old');
  expect(codeWith({ fields: { rate: 'b' } })).toBe('old');
  expect(codeWith({ variables: { read: 'h24', rate: 'h1', helper: 'h2' } })).toBe('old');
  expect(codeWith({ variables: { read: 'h24', rate: 'h1', helper: 'h1', more: 'h1' } })).toBe('old');
});

test('a record gets the digests of a call only if they differ in unread fields alone', () => {
  const client = (url: string) => ({ settings: settingDigests({ 'client.url': url }) });
  expect(codesFor(recordOf('b'), [recordOf('a', {}, FINISHED)])).toBe('b');
  expect(codesFor(recordOf('b'), [recordOf('a', { code: 'other' })])).toBe('a');
  expect(codesFor(recordOf('b'), [recordOf('a', {}, { normalized: undefined })])).toBe('a');
  expect(codesFor(recordOf('b', {}, client('live')), [recordOf('a', {}, client('test'))])).toBe('a');
});

test('the calls of a sweep keep their own records', () => {
  for (const code of ['b', 'c']) expect(codesFor(recordOf(code), [recordOf('a'), recordOf('b')])).toBe('a,b');
});

test('a credential is renewed only for an unfinished call of one account', () => {
  expect(codesFor(withToken('b'), [withToken('a')])).toBe('b');
  expect(codesFor(withToken('b'), [withToken('a', FINISHED)])).toBe('a');
  expect(codesFor(withToken('b'), [withToken('a')], 'server')).toBe('a');
  expect(codesFor(withToken('c'), [withToken('a', { isUsed: true }), withToken('b')])).toBe('a,b');
  expect(codesFor(recordOf('b', { credentials: ['b'], account: 'Bob' }), [withToken('a')])).toBe('a');
  expect(otherAccount(withToken('a', FINISHED), withToken('b'))).toEqual([]);
  expect(otherAccount(withToken('a'), withToken('b'))).toEqual([]);
});

test('answers of another credential are reported at each later start, and another account is a change', () => {
  const earlier = [withToken('a'), withToken('b', { hadOtherCredential: true }), withToken('b')];
  expect(earlier.map((one) => keepsOtherCredential(one, withToken('b')))).toEqual([true, true, false]);
  const ofBob = recordOf('a', { credentials: ['b'], account: 'Bob' });
  expect(otherAccount(withToken('a'), ofBob)).toEqual(['credential']);
});

test('only the folder of the records may move, and only if no answer has its path', () => {
  const startedIn = (folder: string, fields = {}): Recorded => {
    const cwd = vi.spyOn(process, 'cwd').mockReturnValue(folder);
    const record = recordOf(folder, { folder }, fields);
    cwd.mockRestore();
    return record;
  };
  expect(codesFor(startedIn('/b'), [startedIn('/a')])).toBe('/b');
  expect(codesFor(startedIn('/b'), [startedIn('/a', { usedValues: ['folder'] })])).toBe('/a');
  expect(codesFor(recordOf('/a/b', { folder: '/a/b' }), [startedIn('/a')])).toBe('/a');
});

test('the id of a job counts only if the rows have used it, or may have', () => {
  expect(codesFor(ofJob('2'), [ofJob('1', FINISHED)])).toBe('2');
  expect(codesFor(ofJob('2'), [ofJob('1', { usedValues: ['JOB'] })])).toBe('1');
  expect(inheritedUse(ofJob('1'), ofJob('2'))).toEqual([]);
  expect(inheritedUse(ofJob('1', { normalized: undefined }), ofJob('1'))).toEqual(['JOB']);
});

test('an id is found in an answer as a text and as a number', () => {
  const isUsedBy = (answer: unknown): boolean => {
    const use = volatileUseOf({ paths: [], settings: {}, normalized: { ...NORMALIZED, assigned: { JOB: ID } } })!;
    use.searchAnswers(encodeAnswer(answer));
    return use.names.has('JOB');
  };
  expect([`out/${ID}`, new Set([Number(ID)]), new Set([`€${ID}`])].map(isUsedBy)).toEqual([true, true, true]);
  expect(isUsedBy('other')).toBe(false);
});

test('a write under an id is found, and the log of the job is not', () => {
  const out = testDirectory();
  const normalized = { ...NORMALIZED, assigned: { SLURM_JOB_ID: ID } };
  const use = volatileUseOf({ paths: [out], settings: {}, normalized })!;
  writeFileSync(join(out, `slurm-${ID}.out`), '');
  use.searchFiles(true);
  expect([...use.names]).toEqual([]);
  mkdirSync(join(out, 'model', ID), { recursive: true });
  use.searchFiles(true);
  expect([...use.names]).toEqual(['SLURM_JOB_ID']);
});

test('an id was searched for even if another variable had it then', () => {
  const [ofArray, ofTask] = ['SLURM_ARRAY_JOB_ID', 'SLURM_JOB_ID'].map((name) =>
    recordOf('a', { assigned: { [name]: ID } }),
  );
  expect(inheritedUse(ofArray!, ofTask!)).toEqual([]);
});

test('a record of release 0.5.0 is compared with its own masks', () => {
  const assigned = { SLURM_JOB_ID: ID };
  const former = { ...NORMALIZED, assigned, code: 'named masks' };
  const call = recordOf('b', { assigned, former });
  expect(codesFor(call, [recordOf('a', former)])).toBe('b');
  expect(codesFor(call, [recordOf('a', { assigned, former: { ...former, code: 'another name' } })])).toBe('b');
  expect(codesFor(call, [recordOf('a', { ...former, code: 'edited' })])).toBe('a');
});

test('a scratch folder with files of done rows counts if its path changes', () => {
  const inFolder = (folder: string, fields = {}) => recordOf(folder, { assigned: { TMPDIR: folder } }, fields);
  const scratch = { TMPDIR: { files: [{ key: 'part', size: 1 }], isData: false } };
  expect(codesFor(inFolder('/2'), [inFolder('/1')])).toBe('/2');
  expect(codesFor(inFolder('/2'), [inFolder('/1', { scratch })])).toBe('/1');
});
