import { describe, expect, test } from 'vitest';
import { findFault } from './oracle.ts';
import type { Observation } from './player.ts';
import { FIRST_REPLAY_SEED, generateStory } from './plots.ts';
import {
  type Command,
  describeCommand,
  FRONT_END_NAMES,
  type FrontEndName,
  firstFiles,
  keyOf,
  plainCommand,
  rowName,
  type Story,
} from './story.ts';
import type { Call } from './targets.ts';

type Played = Command & Observation;

/** A row is a digit, followed by `+` if it is corrected. A call ends with `!` if it failed, and `?` if it was held. */
function start(rows: string, made: string, more: Partial<Played> = {}): Played {
  const rowOf = (word: string) => ({ id: Number(word[0]), text: word.includes('+') ? 'repaired' : 'ok' });
  const outcomes: Record<string, Call['outcome']> = { '!': 'failed', '?': 'held' };
  const calls = made
    .split(' ')
    .filter(Boolean)
    .map((word) => ({ row: rowName(rowOf(word)), outcome: outcomes[word.at(-1)!] ?? 'done' }));
  const code = made.includes('!') ? 3 : 0;
  const command = plainCommand({ ...firstFiles(0, null), rows: rows.split(' ').map(rowOf) });
  const called = [...new Set(calls.map(({ row }) => row))];
  return { ...command, calls, called, exit: made.includes('?') ? 'killed' : code, stdout: '', stderr: '', ...more };
}

function storyOf(frontEnd: FrontEndName, ...commands: readonly Command[]): Story {
  return { seed: 0, frontEnd, commands };
}

function brokenRule(frontEnd: FrontEndName, ...starts: readonly Played[]): string | undefined {
  return findFault(storyOf(frontEnd, ...starts), starts)?.rule;
}

function brokenAtMostOnce(frontEnd: FrontEndName, ...starts: readonly Played[]): string | undefined {
  return brokenRule(frontEnd, ...starts.map((one): Played => ({ ...one, flags: [...one.flags, 'at-most-once'] })));
}

const FAILED = start('1 2 3', '1 2 3!');
const KILLED = start('1 2 3', '1 2?');
const SPOT_CHECK = start('3', '3');
const CLAIM = { stderr: 'Verified: none ran twice' };
const runAll = (more: Partial<Played> = {}) => start('1 2 3', '1 2 3', more);

describe('an unfinished record', () => {
  test.each<Partial<Played>>([
    {},
    { steps: ['move'] },
    { steps: ['clean up'] },
    { steps: ['cp -a'] },
    { schedulerId: 2 },
    { key: 2 },
    { out: 2 },
    { variable: 2, flags: ['amend'] },
  ])('must be continued after %j', (more) => {
    expect(brokenRule('loop', KILLED, start('1 2 3', '2 3', more))).toBeUndefined();
    expect(brokenRule('loop', KILLED, runAll(more))).toMatch('is found');
    expect(brokenRule('loop', KILLED, start('1 2 3', '', { ...more, exit: 1 }))).toMatch('is found');
  });

  test.each<Partial<Played>>([{ steps: ['cancel'] }, { steps: ['remove all'] }, { flags: ['again'] }])(
    'need not be continued after %j',
    (more) => {
      expect(brokenRule('map', KILLED, runAll(more))).toBeUndefined();
    },
  );

  test('is adopted by a new name, except in a loop', () => {
    expect(brokenRule('map', KILLED, runAll({ flags: ['run-name'] }))).toMatch('is found');
    expect(brokenRule('loop', KILLED, runAll({ flags: ['run-name'] }))).toBeUndefined();
  });

  test('ends with the start that finishes it', () => {
    expect(brokenRule('loop', FAILED, start('1 2 3+', '3+'), runAll())).toBeUndefined();
  });

  test('must be found after a spot check with amend or at-most-once, and be named otherwise', () => {
    const notice = { stderr: 'amend keeps 2 answers' };
    expect(brokenRule('loop', FAILED, SPOT_CHECK, runAll(notice))).toBeUndefined();
    expect(brokenRule('loop', FAILED, SPOT_CHECK, runAll())).toMatch('a notice');
    expect(brokenRule('loop', FAILED, SPOT_CHECK, runAll({ ...notice, flags: ['amend'] }))).toMatch('is found');
    expect(brokenAtMostOnce('loop', FAILED, SPOT_CHECK, runAll(notice))).toMatch('is found');
  });

  test('may be refused only if the spot check that was cleaned up could take it over', () => {
    const refused = start('1 2 3', '', { steps: ['clean up'], flags: ['amend'], exit: 1 });
    expect(brokenRule('http', FAILED, start('1', '', { flags: ['reuse'] }), refused)).toBeUndefined();
    expect(brokenRule('http', FAILED, SPOT_CHECK, refused)).toMatch('is found');
  });

  test('must be listed after a spot check', () => {
    expect(brokenRule('program', FAILED, { ...SPOT_CHECK, listed: ['done', 'failed'] })).toBeUndefined();
    expect(brokenRule('program', FAILED, { ...SPOT_CHECK, listed: ['done', 'replaced'] })).toMatch('is listed');
  });
});

describe('at-most-once', () => {
  test('must keep the done rows of a corrected and longer input, or refuse it and name both flags', () => {
    const ruleFor = (made: string, more = {}) => brokenAtMostOnce('http', FAILED, start('1 2 3+ 4', made, more));
    expect(ruleFor('3+ 4')).toBeUndefined();
    expect(ruleFor('1 2 3+ 4')).toMatch('is not repeated');
    expect(ruleFor('', { exit: 1, stderr: 'add --reuse or --again' })).toBeUndefined();
    expect(ruleFor('', { exit: 1, stderr: 'add --again' })).toMatch('the refusal');
  });

  test.each([
    ['map', 1],
    ['function', 3],
  ] as const)('compares an input with the last one that a %s has accepted', (frontEnd, exit) => {
    const accepted = (rows: string) => start(rows, '', { exit, stdout: '\n' });
    const longer = start('1 2 3+ 4', '1 2 3+ 4');
    expect(brokenAtMostOnce(frontEnd, FAILED, accepted('1 2 3+'), longer)).toBeUndefined();
    expect(brokenAtMostOnce(frontEnd, FAILED, accepted('1 2 3'), longer)).toMatch('is not repeated');
  });

  test('may repeat a rejected request, but no uncertain row', () => {
    expect(brokenAtMostOnce('http', FAILED, start('1 2 3', '3'))).toBeUndefined();
    expect(brokenAtMostOnce('program', FAILED, start('1 2 3', '3'))).toMatch('is not repeated');
  });

  test('must be refused after a clean-up, whatever the name of the input', () => {
    const next = start('1 2 3 4', '1 2 3 4', { steps: ['clean up'], flags: ['reuse'], inputName: 2 });
    expect(brokenAtMostOnce('program', runAll(), next)).toMatch('was removed');
    expect(brokenRule('program', runAll(), next)).toBeUndefined();
  });
});

describe('"none ran twice"', () => {
  test('is false after two calls in one start, or in a start and the one that it continues', () => {
    expect(brokenRule('program', start('1 2', '1 1 2', CLAIM))).toBe('none ran twice');
    expect(brokenRule('program', KILLED, start('1 2 3', '2 3', CLAIM))).toBe('none ran twice');
    expect(brokenRule('program', FAILED, start('1 2 3+', '3+', CLAIM))).toBeUndefined();
  });

  test('covers a finished or cancelled job only with at-most-once', () => {
    const next = start('1 2 3 4', '1 2 3 4', { ...CLAIM, steps: ['cancel'] });
    for (const first of [runAll(), KILLED]) {
      expect(brokenRule('program', first, next)).toBeUndefined();
      expect(brokenAtMostOnce('program', first, next)).toBe('none ran twice');
      expect(brokenAtMostOnce('program', first, { ...next, stderr: '' })).toBeUndefined();
    }
  });
});

test('reuse must see the job before an interrupted one', () => {
  const ruleFor = (made: string) =>
    brokenRule('program', runAll(), start('1 2 3 4', '1 2?'), start('1 2 3 4', made, { flags: ['reuse'] }));
  expect(ruleFor('4')).toBeUndefined();
  expect(ruleFor('2 3 4')).toMatch('reuse sees');
});

describe('a change that Polaris sees', () => {
  const refused = (more: Partial<Played>) => start('1 2 3', '', { exit: 1, stderr: 'add amend or again', ...more });

  test.each(['program', 'loop', 'map', 'client'] as const)('stops an unfinished run of a %s', (frontEnd) => {
    expect(brokenRule(frontEnd, FAILED, refused({ code: 2 }))).toBeUndefined();
    expect(brokenRule(frontEnd, FAILED, refused({ code: 2, stderr: 'add again' }))).toMatch('after a change');
    expect(brokenRule(frontEnd, FAILED, runAll({ data: 2 }))).toMatch('after a change');
    expect(brokenRule(frontEnd, FAILED, runAll({ data: 2, flags: ['again'] }))).toBeUndefined();
  });

  test('makes another run if it is an argument', () => {
    expect(brokenRule('client', FAILED, runAll({ variable: 2 }))).toBeUndefined();
    expect(brokenRule('map', FAILED, runAll({ variable: 2 }))).toMatch('after a change');
  });
});

describe('a run that is over', () => {
  const refused = start('1 2 3', '', { exit: 1, stderr: 'add --again or --run-name' });

  test('is refused only if it has known effects', () => {
    expect(brokenRule('program', runAll(), runAll())).toBeUndefined();
    expect(brokenRule('program', runAll(), refused)).toMatch('blocks no command');
    expect(brokenRule('backfill', runAll(), refused)).toBeUndefined();
    expect(brokenRule('backfill', runAll(), { ...refused, stderr: 'add --again' })).toMatch('finished effects');
    expect(brokenAtMostOnce('client', runAll(), runAll())).toMatch('finished effects');
    expect(brokenAtMostOnce('client', runAll(), runAll({ flags: ['again'] }))).toBeUndefined();
    expect(brokenAtMostOnce('loop', runAll(), runAll())).toBeUndefined();
  });

  test.each(['run-name', 'reuse'] as const)('is not repeated by a command that adds %s', (flag) => {
    expect(brokenRule('map', runAll(), start('1 2 3', '', { flags: [flag] }))).toBeUndefined();
    expect(brokenRule('map', runAll(), runAll({ flags: [flag] }))).toMatch('keeps the answers');
  });

  test('is not one whose script has failed', () => {
    const failed = runAll({ failsAtEnd: true, exit: 1 });
    expect(brokenRule('map', failed, start('1 2 3', '', { out: 2 }))).toBeUndefined();
    expect(brokenRule('map', failed, runAll({ out: 2 }))).toMatch('until its result is delivered');
  });
});

test('a build does not pass by leaving rows out', () => {
  expect(brokenRule('program', FAILED, start('1 2 3', ''))).toBe('no row is left out');
  expect(brokenRule('program', start('1', '', { exit: 3 }))).toBe('no row is left out');
});

describe('the values', () => {
  const UNASKED = 'only amend keeps an answer across a change that Polaris sees';
  const VERIFIED = 'polaris: work: Verified: 3 of 3 points done';
  const naming = (name: string) => ({ stderr: `${VERIFIED}; earlier answers had another ${name}\n` });

  /** Prints for each row the answer of the start at the same position. */
  function printing(played: Played, ...origins: readonly Played[]): Played {
    const lines = origins.map(({ code, data, variable, price, account }, at) => {
      const { id, text } = played.rows[at]!;
      return `${id} ${text} code${code} data${data} model${variable} price${price} account-${account}\n`;
    });
    return { ...played, stdout: lines.join('') };
  }

  /** The second start has one more row, and keeps the answer of the first row. */
  function ruleAfterKill(frontEnd: FrontEndName, more: Partial<Played>): string | undefined {
    const next = start('1 2 3 4', '2 3 4', { stderr: VERIFIED, ...more });
    return brokenRule(frontEnd, { ...KILLED, style: next.style }, printing(next, KILLED, next, next, next));
  }

  test.each<[string, Partial<Played>]>([
    ['code', { code: 2 }],
    ['../data.txt', { data: 2 }],
    ['$MODEL', { variable: 2 }],
    ['$API_TOKEN', { key: 2, account: 'live' }],
  ])('of other %s need amend, whatever the last line says', (name, change) => {
    expect(ruleAfterKill('loop', { ...change, ...naming(name) })).toBe(UNASKED);
    expect(ruleAfterKill('map', { ...change, flags: ['reuse'] })).toBe(UNASKED);
    expect(ruleAfterKill('loop', { ...change, flags: ['amend'] })).toBeUndefined();
  });

  test('that amend has accepted stay accepted, until the next change', () => {
    const amended = start('1 2 3', '2 3!', { code: 2, flags: ['amend'] });
    const ruleFor = (code: number) => {
      const last = start('1 2 3 4', '2 3 4', { code });
      return brokenRule('loop', KILLED, amended, { ...printing(last, KILLED, last, last, last), stderr: 'aside' });
    };
    expect([ruleFor(2), ruleFor(3)]).toEqual([undefined, UNASKED]);
  });

  test('of an unfinished run may have an old price, or a variable that no command line names', () => {
    expect(ruleAfterKill('loop', { price: 2, out: 2, key: 2 })).toBeUndefined();
    expect(ruleAfterKill('program', { variable: 2 })).toBeUndefined();
    expect(ruleAfterKill('program', { variable: 2, style: { namesModel: true } })).toBe(UNASKED);
  });

  test('must belong to their rows, and come from a call', () => {
    const first = runAll();
    const { stdout } = printing(first, first, first, first);
    const wrong = [
      stdout.split('\n').reverse().join('\n'),
      stdout.replace(/^1.*\n/, ''),
      stdout.replace('price1', 'price2'),
    ];
    expect(brokenRule('program', { ...first, stdout })).toBeUndefined();
    for (const one of wrong) expect(brokenRule('program', { ...first, stdout: one })).toMatch('its own answer');
  });

  test('of a backfill are those in its table', () => {
    const table = ['1 ×1 ok code1', '2 ×1 ok code2', '3 ×1 ok code2'];
    const ruleFor = (more: Partial<Played>) =>
      brokenRule('backfill', KILLED, start('1 2 3', '2 3', { code: 2, table, ...more }));
    expect([ruleFor({}), ruleFor({ flags: ['amend'] })]).toEqual([UNASKED, undefined]);
  });

  test('must be in the output file of this start', () => {
    const renamed = {
      style: { settings: 'variables', sink: 'stream' },
      out: 2,
      written: ['2:ok', '3:ok', '4:ok'],
    } as const;
    expect(ruleAfterKill('loop', renamed)).toMatch('the output file');
    expect(ruleAfterKill('loop', { ...renamed, ...naming('CONFIG.out') })).toMatch('the output file');
    expect(ruleAfterKill('loop', { ...renamed, flags: ['amend'] })).toBeUndefined();
    expect(ruleAfterKill('loop', { ...renamed, written: ['1:ok', '2:ok', '3:ok', '4:ok'] })).toBeUndefined();
  });

  test.each(['program', 'loop', 'map', 'client'] as const)(
    'of a %s that has ended well are not replayed unasked',
    (frontEnd) => {
      const ruleFor = (first: Played, more: Partial<Played> = {}) => {
        const next = start('1 2 3', '', { price: 2, flags: first.flags, ...naming('price'), ...more });
        return brokenRule(frontEnd, first, printing(next, first, first, first));
      };
      expect(ruleFor(runAll())).toMatch('is over');
      expect(ruleFor(runAll(), { flags: ['amend'] })).toBeUndefined();
      expect(ruleFor(runAll({ flags: ['run-name'] }))).toBeUndefined();
      expect(ruleFor(runAll({ flags: ['run-name'] }), { flags: ['run-name', 'again'] })).toMatch('is over');
      expect(ruleFor(runAll({ exit: 'killed' }))).toBeUndefined();
    },
  );

  test('of a run that is over do not return with the next, unfinished one', () => {
    const [over, killed] = [runAll(), { ...KILLED, price: 2 }];
    const next = start('1 2 3', '2 3', { price: 2 });
    expect(brokenRule('program', over, killed, printing(next, killed, next, next))).toBeUndefined();
    expect(brokenRule('program', over, killed, printing(next, over, next, next))).toMatch('is over');
  });

  test('of an interrupted rerun are not replaced by older ones, whatever the last line says', () => {
    const [old, interrupted] = [runAll(), start('1 2 3 4', '1 2?', { variable: 2 })];
    const next = start('1 2 3 4 5', '4 5', { variable: 2, flags: ['reuse'], ...naming('$MODEL') });
    const ruleFor = (last: Played) => brokenRule('program', old, interrupted, last);
    expect(ruleFor(printing(next, old, old, old, next, next))).toMatch('never goes back');
    expect(ruleFor(printing(next, interrupted, old, old, next, next))).toBeUndefined();
    expect(ruleFor(start('1 2 3 4 5', '', { variable: 2, flags: ['reuse'], exit: 1 }))).toBeUndefined();
  });

  test('that two jobs have given differently may be made again, and no others', () => {
    const again = { variable: 2, flags: ['reuse'] as const, ...naming('$MODEL') };
    const ruleAfter = (variable: number, calls: string) =>
      brokenRule(
        'program',
        runAll({ variable }),
        start('1 2 3 4', '1 2?', { variable: 2 }),
        start('1 2 3 4 5', calls, again),
      );
    expect(ruleAfter(1, '1 4 5')).toBeUndefined();
    expect(ruleAfter(1, '1 2 4 5')).toMatch('reuse sees the job before');
    expect(ruleAfter(2, '1 4 5')).toMatch('reuse sees the job before');
  });

  test('are not accompanied by a key', () => {
    expect(ruleAfterKill('loop', { key: 2, ...naming(`$API_TOKEN ${keyOf(KILLED)}`) })).toBe('no message has a key');
  });
});

test.each(FRONT_END_NAMES)('the last release begins some stories with %s, and leaves their run unfinished', (name) => {
  const begun = Array.from({ length: 300 }, (_, at) => generateStory(FIRST_REPLAY_SEED + at)).filter(
    ({ frontEnd, beginsWithRelease }) => frontEnd === name && beginsWithRelease,
  );
  expect(begun).not.toEqual([]);
  for (const { commands } of begun) expect(describeCommand(commands[0]!)).toMatch(/:bad|id \d+ fails|killed/);
});

test.each(FRONT_END_NAMES)('600 stories take each step with the front end %s', (name) => {
  const taken = Array.from({ length: 600 }, (_, at) => generateStory(FIRST_REPLAY_SEED + at))
    .flatMap(({ frontEnd, commands }) => (frontEnd === name ? commands : []))
    .flatMap(({ steps, edits, isSpotCheck }) => [...steps, ...edits, isSpotCheck && 'spot-check']);
  expect(taken).toEqual(expect.arrayContaining(['move', 'cancel', 'clean up', 'variable', 'requeue']));
  expect(taken.includes('spot-check')).toBe(name !== 'backfill');
});

test.each(['map', 'resumable', 'loop'])('400 stories make each change that a replay may miss with %s', (name) => {
  const taken = Array.from({ length: 400 }, (_, at) => generateStory(FIRST_REPLAY_SEED + at))
    .flatMap(({ frontEnd, commands }) => (frontEnd === name ? commands : []))
    .flatMap(({ steps, edits, style }) => [...steps, ...edits, ...Object.keys(style)]);
  const changes = ['out', 'price', 'live key', 'renew key', 'sink', 'older data', 'cp -a'];
  expect(taken).toEqual(expect.arrayContaining(changes));
});
