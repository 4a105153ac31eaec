import { expect, test } from 'vitest';
import { pairNamed, pairUnnamed, type RecordedCall } from '../../../src/run/loop/previous-call.ts';

const CALL = {
  title: 'score',
  text: 'text',
  file: 'file',
  values: 'values',
  code: 'code',
  rows: 'rows',
  variables: {},
  occurrence: 0,
  trustsOrder: true,
};
const EDITED = { text: 'edited', file: 'edited', code: 'edited' };

type Case = readonly [
  title: string,
  call: Partial<typeof CALL>,
  run: readonly Partial<RecordedCall>[],
  paired: readonly string[],
];

/** Each pairing as the place of its job in the run, and its changes. */
function paired(pair: typeof pairUnnamed, [, call, run]: Case): string[] {
  const recorded = run.map((fields, order) => ({ ...CALL, isUsed: false, mutated: [], files: {}, order, ...fields }));
  return pair({ ...CALL, ...call }, recorded).map(({ recorded, changes }) =>
    [recorded.order, ...changes.map(({ kind, names }) => names ?? kind)].join(' '),
  );
}

const UNNAMED: readonly Case[] = [
  ['an equal call is continued', {}, [{ rows: 'other' }, {}], ['1']],
  ['equal calls are told apart by occurrence', { occurrence: 1 }, [{}, { occurrence: 1 }], ['1']],
  ['the job of another occurrence is never taken', {}, [{ occurrence: 1 }], []],
  ['a job is used once', { occurrence: 1 }, [{ isUsed: true }], []],
  [
    'equal calls need a choice if their order proves nothing',
    { trustsOrder: false },
    [{}, { occurrence: 1 }],
    ['0 objects'],
  ],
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
