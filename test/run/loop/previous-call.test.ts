import { expect, test } from 'vitest';
import type { OpenCall } from '../../../src/client/loop/protocol.ts';
import { pairNamed, pairUnnamed, type RecordedCall } from '../../../src/run/loop/previous-call.ts';
import { type SettingDigests, settingDigests } from '../../../src/run/loop/settings.ts';

const CALL = {
  title: 'score',
  text: 'text',
  file: 'file',
  values: 'values',
  code: 'code',
  rows: 'rows',
  variables: {},
  settings: {} as SettingDigests,
  delivery: 'at-least-once' as OpenCall['delivery'],
  trustsOrder: true,
};
const EDITED = { text: 'edited', file: 'edited', code: 'edited' };

const withClient = (language: string, key = 'first-key-0123456789') => ({
  settings: settingDigests({ 'client.language': language, 'client.api_key': key }),
});
const [GERMAN, FRENCH, SPANISH] = [withClient('de'), withClient('fr'), withClient('es')];
const OTHER_ACCOUNT = withClient('de', 'other-key-0123456789');

type Case = readonly [
  title: string,
  call: Partial<typeof CALL>,
  run: readonly Partial<RecordedCall>[],
  paired: readonly string[],
];

/** Each pairing as the place of its job in the run, and its changes. */
function paired(pair: typeof pairUnnamed, [, call, run]: Case): string[] {
  const recorded = run.map((fields, order) => ({
    ...CALL,
    isUsed: false,
    mutated: [],
    finishedAt: null,
    order,
    ...fields,
  }));
  return pair({ ...CALL, ...call }, recorded).map(({ recorded, changes }) =>
    [recorded.order, ...changes.map(({ kind, names }) => (names?.length ? names : kind))].join(' '),
  );
}

const UNNAMED: readonly Case[] = [
  ['an equal call is continued', {}, [{ rows: 'other' }, {}], ['1']],
  ['equal calls are told apart by their order', {}, [{ isUsed: true }, {}, {}], ['1']],
  ['a record is used once', {}, [{ isUsed: true }], []],
  ['settings tell equal calls apart', FRENCH, [GERMAN, FRENCH], ['1']],
  ['a finished call with other settings is not replayed', FRENCH, [{ ...GERMAN, finishedAt: 1 }], []],
  ['an unfinished call with other settings is paired', FRENCH, [GERMAN], ['0']],
  ['the calls of a sweep over settings are not paired', SPANISH, [GERMAN, FRENCH], []],
  [
    'at-most-once rows are not started over',
    { ...FRENCH, delivery: 'at-most-once' },
    [{ ...GERMAN, finishedAt: 1 }],
    ['0'],
  ],
  ['a variable that was not set differs', { settings: settingDigests({ $MODEL: 'b' }) }, [{ finishedAt: 1 }], []],
  ['a renewed credential is no difference', OTHER_ACCOUNT, [{ ...GERMAN, finishedAt: 1 }], ['0']],
  ['credentials tell equal calls apart', OTHER_ACCOUNT, [GERMAN, OTHER_ACCOUNT], ['1']],
  ['a third account needs a choice', withClient('de', 'third-key-0123456789'), [GERMAN, OTHER_ACCOUNT], ['0 twins']],
  ['equal calls need a choice if their order proves nothing', { trustsOrder: false }, [{}, {}], ['0 twins']],
  ['an edit is a change', EDITED, [{}], ['0 code']],
  [
    'after an edit, a function that has not changed finds its own job',
    { file: 'edited', code: 'edited' },
    [{ text: 'other' }, {}],
    ['1 code'],
  ],
  ['another function of the same file is another call', { text: 'other', code: 'other' }, [{}], []],
  ['another name is another call', { title: 'other' }, [{}], []],
  ['other values of a single call are a change', { values: 'other' }, [{}], ['0 values']],
  ['the calls of a sweep are not paired', { values: 'third' }, [{}, { values: 'second' }], []],
  ['a sweep goes on behind the calls that it has replayed', { values: 'second' }, [{ isUsed: true }], []],
  ['a function that has changed variables needs a choice', {}, [{ mutated: ['found'] }], ['0 found']],
  [
    'other rows are compared with the first and the last call',
    { rows: 'new' },
    [{ rows: 'a' }, { rows: 'b' }, { rows: 'c' }],
    ['0', '2'],
  ],
];

const NAMED: readonly Case[] = [
  ['other rows are no change', { rows: 'other' }, [{}], ['0']],
  ['an edit is a change', EDITED, [{}], ['0 code']],
  ['a renamed function is a change', { ...EDITED, title: 'other' }, [{}], ['0 function code']],
  ['a second function has its own job', { ...EDITED, title: 'other' }, [{ isUsed: true }], []],
  ['each value of a sweep has its own job', { values: 'third' }, [{}, { values: 'second' }], []],
  [
    'a later call of the same script is not asked again',
    { code: 'other' },
    [{ isUsed: true, mutated: ['count'] }],
    ['0'],
  ],
];

test.each(UNNAMED)('without a name, %s', (...row) => expect(paired(pairUnnamed, row)).toEqual(row[3]));
test.each(NAMED)('under a name, %s', (...row) => expect(paired(pairNamed, row)).toEqual(row[3]));
