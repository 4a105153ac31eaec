/** What one start of a script leaves for the next. The test plays the script, and its runs have no Raft node. */
import { appendFileSync, cpSync, mkdirSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { deferred } from '../../../src/base/async/deferred.ts';
import type { Normalized } from '../../../src/client/loop/normalized.ts';
import { AnswerBatch, forEachAnswer, type NodeMessage, type OpenCall } from '../../../src/client/loop/protocol.ts';
import { discard } from '../../../src/run/folder/clean-up.ts';
import type { RunOptions } from '../../../src/run/folder/open-run.ts';
import { RunFolder } from '../../../src/run/folder/run-folder.ts';
import { CALLS_DIR, CallStore } from '../../../src/run/loop/call-store.ts';
import { LoopNode } from '../../../src/run/loop/loop-node.ts';
import type { RunHost } from '../../../src/run/model/host.ts';
import { testDirectory } from '../../support/test-directory.ts';

vi.mock('../../../src/run/loop/loop-jobs.ts', () => ({
  LoopJobs: {
    open: async (_host: RunHost, { folder, id, ownership }: RunOptions) => ({
      view: () => undefined,
      isRetried: () => false,
      follow: async () => {},
      node: {
        close: () => ownership?.release(),
        discard() {
          ownership?.release();
          discard(folder!, id);
        },
      },
    }),
  },
}));
vi.mock('../../../src/run/durability/file-syncer.ts', () => ({
  createFileSyncer: () => ({
    canForce: true,
    sync: async () => true,
    assumeWrites() {},
    onLoss: () => () => {},
    close() {},
  }),
  syncAtEnd: async () => true,
}));

const HOUR_MS = 3_600_000;
const ONCE = { delivery: 'at-most-once' } as const;
const AMEND = { rerun: 'amend' } as const;
const AGAIN = { rerun: 'again' } as const;
const LAZY = { total: null, rows: '' } as const;

interface Options extends Partial<OpenCall> {
  /** The script stops at this row, which fails. If it has no such row, it fails after its calls. */
  readonly bad?: string;
  readonly args?: readonly string[];
  /** The script claims the rows after the bad one too, and reports that it has not started them. */
  readonly claimsAll?: boolean;
  /** The side effect of a row. */
  readonly effect?: (row: string) => void;
  /** The source of a lazy call, which returns the files of its rows. */
  readonly pull?: () => OpenCall['rowFiles'];
}

beforeEach(() => {
  const before = process.cwd();
  process.chdir(testDirectory());
  mkdirSync('draft');
  process.chdir('draft');
  return () => {
    process.chdir(before);
    vi.useRealTimers();
  };
});

/** Runs a script with one call for each word. Each letter is a row, and its own answer. */
async function start(words: string, { bad, args = [], claimsAll = false, effect, pull, ...fields }: Options = {}) {
  const ended = { calls: '', said: '' };
  const replayed = new Map<number, string | null>();
  let opened = deferred<NodeMessage>();
  let closed = deferred<void>();
  let isRefused = false;
  const say = (text: string): void => {
    ended.said += `${text}\n`;
  };
  const node = new LoopNode({ notify: say, warn: say } as RunHost, async (message, body = new Uint8Array()) => {
    if ('text' in message) say(message.text);
    if (message.type === 'replay')
      forEachAnswer(message.rows, body, (row, at, length) =>
        replayed.set(row, length < 0 ? null : String.fromCharCode(body[at]!)),
      );
    if (['permit', 'ask', 'error'].includes(message.type)) opened.resolve(message);
    isRefused ||= message.type === 'error';
    if (['closed', 'error'].includes(message.type)) closed.resolve();
  });
  let isComplete = true;
  for (const [call, word] of words.split(' ').entries()) {
    const rows = [...word];
    const request = { ...requestOf(word, args), call, ...fields };
    const isLazy = request.total === null;
    opened = deferred();
    closed = deferred();
    replayed.clear();
    await node.receive(request, Buffer.from(isLazy ? '' : rows.join('\n')));
    isComplete = (await opened.promise).type === 'permit';
    if (!isComplete) break;
    const blank = { lines: '', rowFiles: [], classes: {}, announced: 0, answered: [], failed: [], mutated: [] };
    const report = { type: 'rows', call, pulled: rows.length, ...blank } as const;
    if (isLazy) await node.receive({ ...report, lines: rows.join('\n'), rowFiles: pull?.() ?? [] }, new Uint8Array());
    isComplete = !isRefused;
    const started = isRefused ? 0 : rows.indexOf(bad ?? '') + 1 || rows.length;
    const announced = claimsAll ? rows.length : started;
    const answers = new AnswerBatch();
    for (const [at, row] of rows.slice(0, started).entries()) {
      isComplete &&= row !== bad && replayed.get(at) !== null;
      expect(replayed.get(at) ?? row).toBe(row);
      if (replayed.has(at)) continue;
      ended.calls += row;
      if (row !== bad) effect?.(row);
      if (row !== bad) answers.add(at, Buffer.from(row));
    }
    const answerFiles = [...replayed].flatMap(([at, answer]) => (answer ? [[at, resolve(answer)] as const] : []));
    const failed = ended.calls.endsWith(bad ?? '\n') ? [[started - 1, 'bad row', true] as const] : [];
    await node.receive({ ...report, announced, answered: answers.rows, answerFiles, failed }, answers.encode());
    await node.receive({ type: 'close', call, isComplete, unstarted: [[started, announced]] }, new Uint8Array());
    await closed.promise;
    if (!isComplete) break;
  }
  await node.close(isComplete && bad === undefined);
  return ended;
}

function requestOf(rows: string, args: readonly string[]): Omit<OpenCall, 'call'> {
  const identity = { title: 'send', text: 'text', file: 'file', values: 'values', code: 'code', rows, objects: '' };
  const inputs = { variables: {}, settings: {}, paths: [], rowFiles: [], readsArguments: false, total: rows.length };
  const options = { name: null, rate: null, rerun: null, width: 1, progress: true, hasBar: false, canAsk: false };
  const script = { script: JSON.stringify([resolve('main.py'), ...args]), pid: process.pid, trustsOrder: true };
  return { type: 'open', program: 'script', delivery: 'at-least-once', ...identity, ...inputs, ...options, ...script };
}

const ran = (calls: string, said = '') => ({ calls, said: expect.stringContaining(said) });
const runCount = () => new RunFolder().ids().length;

/** Makes the next starts happen so many hours ago, so that all files are newer than they are. */
function hoursAgo(hours: number): void {
  vi.useFakeTimers({ toFake: ['Date'], now: vi.getRealSystemTime() - hours * HOUR_MS });
}

function moveFolder(): void {
  renameSync('../draft', '../final');
  process.chdir('../final');
}

test('spot checks set the other answers aside, and amend finds them', async () => {
  await start('abcde', { bad: 'd' });
  expect(await start('d', { code: 'fixed' })).toEqual(ran('d', 'set aside'));
  expect(await start('e', { code: 'fixed' })).toEqual(ran('e'));
  expect(await start('abcde', { code: 'fixed', ...AMEND })).toEqual(ran('de', 'up to 2 ran again'));
  expect(runCount()).toBe(0);
});

test.each<[string, Options, Options]>([
  ['amend', {}, AMEND],
  ['again', {}, AGAIN],
  ['buffersize', LAZY, {}],
  ['amend in a notebook', { program: 'notebook' }, AMEND],
])('a spot check on a done row with %s keeps the others', async (_, options, spotCheck) => {
  await start('abcde', { ...options, bad: 'd' });
  await start('a', { ...options, ...spotCheck });
  expect(await start('abcde', { ...options, ...AMEND })).toEqual(ran('de'));
  expect(runCount()).toBe(0);
});

test('a start without amend names the answers that are set aside, and replaces them when it ends', async () => {
  for (const options of [{}, LAZY]) {
    await start('abcde', { ...options, bad: 'd' });
    await start('d', options);
    const full = await start('abcde', options);
    expect(full).toEqual(ran('abcde', 'has set aside answers'));
    expect(full.said).not.toContain('none ran twice');
    expect(runCount()).toBe(0);
  }
});

test('amend still finds the answers after a start without it was interrupted', async () => {
  await start('abcde', { bad: 'd' });
  await start('d');
  await start('eabcd', { bad: 'a' });
  expect(await start('abcde', AMEND)).toEqual(ran('d'));
});

test('at-most-once rows that are set aside are found without amend', async () => {
  await start('ab cdef', { ...ONCE, bad: 'e' });
  await start('x', ONCE);
  expect(await start('ab cdef', ONCE)).toEqual(ran('f', '1 uncertain'));
});

test('a list that shares only some rows with one that is set aside needs a choice only in a terminal', async () => {
  await start('abcd', { ...ONCE, bad: 'c' });
  await start('x', ONCE);
  expect(await start('by', { ...ONCE, canAsk: true })).toEqual(ran('', 'partly the same'));
  expect(await start('by', ONCE)).toEqual(ran('by', 'up to 1 ran again'));
  expect(await start('abd', ONCE)).toEqual(ran('d'));
});

test('without a terminal, another command line may add rows to a list whose failed row is unchanged', async () => {
  await start('abc', { ...ONCE, bad: 'c' });
  expect(await start('abc', { ...ONCE, args: ['same'] })).toEqual(ran('', 'another command line'));
  expect(await start('abcd', { ...ONCE, args: ['grown'] })).toEqual(ran('abcd', 'up to 3 ran again'));
});

test('the at-most-once rows of a failed spot check are not repeated', async () => {
  await start('abcde', { ...ONCE, bad: 'b' });
  await start('cd', { ...ONCE, bad: 'd' });
  expect(await start('abcde', ONCE)).toEqual(ran('e', '2 uncertain'));
});

test('corrected and added at-most-once rows need a choice', async () => {
  for (const [first, second] of [
    [{ program: 'notebook' }, { program: 'notebook' }],
    [{}, { values: 'other' }],
    [{}, { args: ['corrected.csv'] }],
  ] as const) {
    await start('abc', { ...ONCE, ...first, bad: 'c' });
    expect(await start('abxy', { ...ONCE, ...second })).toEqual(ran('', 'has done 2 rows'));
    expect(await start('abxy', { ...ONCE, ...second, ...AMEND })).toEqual(ran('xy'));
    expect(runCount()).toBe(0);
  }
});

test('a repair needs a choice if a bound value has changed too', async () => {
  for (const [repaired, rest] of [
    ['abxd', 'xd'],
    ['abd', 'd'],
  ] as const) {
    await start('abcd', { bad: 'c' });
    expect(await start(repaired, { values: 'other' })).toEqual(ran('', 'has done 2 rows'));
    expect(await start(repaired, { values: 'other', ...AMEND })).toEqual(ran(rest));
    expect(runCount()).toBe(0);
  }
});

test.each(['abxde', 'axd', 'xyz'])('the list %s with another bound value is no repair, and runs', async (rows) => {
  await start('abcd', { bad: 'c' });
  expect(await start(rows, { values: 'other' })).toEqual(ran(rows));
});

test('a mailing that has finished without one of its done rows is sent whole the next time', async () => {
  await start('abcd', { ...ONCE, bad: 'c' });
  expect(await start('bde', { ...ONCE, ...AMEND })).toEqual(ran('de'));
  expect(await start('bdef', ONCE)).toEqual(ran('bdef', 'none ran twice'));
});

test('a lazy start that has ended keeps none of its own rows', async () => {
  await start('abc', { ...ONCE, ...LAZY, bad: 'c' });
  for (let night = 0; night < 3; night++) expect(await start('xy', { ...ONCE, ...LAZY })).toEqual(ran('xy'));
  expect(await start('abd', { ...ONCE, ...LAZY })).toEqual(ran('d'));
});

test('a script that skips its finished calls leaves nothing', async () => {
  for (const options of [{}, LAZY]) {
    await start('abcd efg', { ...options, bad: 'f' });
    expect(await start('efg', options)).toEqual(ran('fg'));
    expect(runCount()).toBe(0);
  }
});

test('an at-most-once record that expires leaves a tombstone', async () => {
  hoursAgo(31 * 24);
  await start('abc', { ...ONCE, bad: 'c' });
  await start('x', ONCE);
  hoursAgo(0);
  await start('y', ONCE);
  expect(runCount()).toBe(0);
  expect(await start('abd', { ...ONCE, ...AMEND })).toEqual(ran('', 'has expired'));
  expect(await start('abd', { ...ONCE, ...AGAIN })).toEqual(ran('abd'));
  expect(await start('abd', ONCE)).toEqual(ran('abd'));
});

test('a lazy call stops at a row of a tombstone', async () => {
  const options = { ...ONCE, ...LAZY };
  hoursAgo(31 * 24);
  await start('abc', { ...options, bad: 'c' });
  await start('x', options);
  hoursAgo(0);
  await start('y', options);
  expect(await start('zbd', options)).toEqual(ran('', 'has expired'));
  expect(await start('zbd', { ...options, ...AGAIN })).toEqual(ran('zbd'));
  expect(await start('zbd', options)).toEqual(ran('zbd'));
});

describe.each<[string, Options]>([
  ['an eager', ONCE],
  ['a lazy', { ...ONCE, ...LAZY }],
])('%s at-most-once call', (_, options) => {
  const first = { ...options, canAsk: true, variables: { campaign: 'a' } };
  const second = { ...first, args: ['second'] };
  const edit = { text: 'edited', file: 'edited', code: 'edited' };
  beforeEach(async () => {
    await start('abcdef', { ...first, bad: 'd' });
  });

  test.each([{}, edit])('asks before it repeats a row of another command line, with %o', async (change) => {
    expect(await start('xbce', { ...second, ...change })).toEqual(ran('', 'an earlier run has done'));
    expect(await start('xbce', { ...second, ...change, ...AMEND })).toEqual(ran('xe', 'none ran twice'));
  });

  test('counts the rows of another command line if the function reads something else', async () => {
    const changes = [
      { values: 'b' },
      { code: 'b' },
      { ...edit, variables: { campaign: 'b' } },
      { settings: { $CAMPAIGN: 'b' } },
      { readsArguments: true },
    ];
    for (const change of changes)
      expect(await start('bcdx', { ...second, ...change })).toEqual(ran('bcdx', 'up to 3 ran again'));
  });

  test('runs the next list without a terminal, and refuses a corrected one', async () => {
    const unattended = { ...second, canAsk: false };
    expect(await start('xbd', unattended)).toEqual(ran('xbd', 'up to 2 ran again'));
    expect(await start('abcyef', unattended)).toEqual(ran('', 'another command line'));
  });

  test('leaves alone a command line with other rows, even with amend', async () => {
    expect(await start('xyz', { ...second, ...AMEND })).toEqual(ran('xyz', 'none ran twice'));
    expect(await start('abcef', first)).toEqual(ran('ef', 'none ran twice'));
  });

  test('keeps its rows after amend has given one of them to another list', async () => {
    await start('wxyzb', second);
    expect(await start('wxyzb', { ...second, ...AMEND })).toEqual(ran('wxyz'));
    expect(await start('abcef', { ...first, ...AMEND })).toEqual(ran('ef'));
  });

  test('leaves nothing after another command line has finished its rows', async () => {
    await start('abcef', second);
    expect(await start('abcef', { ...second, ...AMEND })).toEqual(ran('ef'));
    expect(runCount()).toBe(0);
  });

  test('needs again only once for the rows of another command line', async () => {
    expect(await start('bxcef', { ...second, ...AGAIN, bad: 'x' })).toEqual(ran('bx'));
    expect(await start('bcef', second)).toEqual(ran('cef', 'up to 2 ran again'));
    expect(await start('bcef', second)).toEqual(ran('bcef'));
  });

  test('keeps its rows after a spot check with again under another command line', async () => {
    await start('a', { ...second, ...AGAIN });
    expect(await start('abcef', first)).toEqual(ran('ef', 'up to 1 ran again'));
  });

  test('asks before it repeats a row of a failed spot check under another command line', async () => {
    await start('ex', { ...second, bad: 'x' });
    expect(await start('abcef', first)).toEqual(ran('', 'another command line'));
    expect(await start('abcef', { ...first, ...AMEND })).toEqual(ran('f', 'none ran twice'));
  });

  test.each([{ args: [] }, { args: ['spot-check'] }])(
    'counts the rows of successful spot checks with %o',
    async (spotCheck) => {
      for (const row of 'xyz') await start(row, { ...first, ...spotCheck });
      expect(await start('abcxyf', first)).toEqual(ran('xyf', 'up to 2 ran again'));
    },
  );

  test('releases the claims of rows that it has not started, and keeps those of earlier runs', async () => {
    expect(await start('abcedf', { ...first, bad: 'e', claimsAll: true })).toEqual(ran('e', '2 uncertain'));
    expect(await start('abcedf', first)).toEqual(ran('f', '2 uncertain'));
    expect(await start('abcf', first)).toEqual(ran('', 'none ran twice'));
  });
});

test('an at-most-once call with other values counts the rows of its unfinished command', async () => {
  await start('abcd', { ...ONCE, bad: 'd' });
  expect(await start('bcx', { ...ONCE, values: 'other' })).toEqual(ran('bcx', 'up to 2 ran again'));
});

test('a command keeps ten runs aside', async () => {
  for (const row of 'abcdefghijk') {
    await start(`${row}x`, { bad: 'x' });
    await start('y');
  }
  expect(runCount()).toBe(10);
});

test('a run continues after its folder has moved', async () => {
  await start('abc', { args: [`--input=${resolve('list')}`], bad: 'c' });
  moveFolder();
  expect(await start('abc', { args: [`--input=${resolve('list')}`] })).toEqual(ran('c'));
});

test('at-most-once rows whose paths have moved need again', async () => {
  await start('abc', { ...ONCE, bad: 'c' });
  moveFolder();
  const moved = { ...ONCE, rowFiles: [[0, resolve('x')]] } as const;
  expect(await start('xyz', { ...moved, ...AMEND })).toEqual(ran('', 'has moved'));
  expect(await start('xyz', { ...moved, ...AGAIN })).toEqual(ran('xyz'));
});

test('amend takes the answers of another command line only if the function sees no difference', async () => {
  await start('ab cde', { args: ['first'], bad: 'e' });
  const second = { args: ['second'], ...AMEND };
  for (const other of [{ values: 'fr' }, { code: 'fr' }, { settings: { $LANG: 'fr' } }, { readsArguments: true }])
    expect(await start('ab cde', { ...second, ...other })).toEqual(ran('abcde', 'other arguments'));
  expect(await start('cdef', second)).toEqual(ran('cdef'));
  expect(await start('ab cde', second)).toEqual(ran('e'));
  expect(runCount()).toBe(0);
});

test('amend accepts another variable for a finished call, but no other client', async () => {
  for (const [name, calls] of Object.entries({ $HOST: '', 'client.language': 'ab' })) {
    await start('ab', { settings: { [name]: 'one' }, bad: 'x' });
    expect(await start('ab', { settings: { [name]: 'other' }, ...AMEND })).toEqual(ran(calls));
  }
});

test('the last line names the age of replayed answers from one hour on', async () => {
  hoursAgo(5);
  await start('abc', { bad: 'c' });
  expect((await start('abc', { bad: 'c' })).said).not.toContain(' old');
  vi.setSystemTime(Date.now() + HOUR_MS);
  expect((await start('abc', { bad: 'c' })).said).toMatch(/Stopped: .* up to 1h old/);
  await start('c');
  expect((await start('abc', AMEND)).said).toMatch(/Verified: .* up to 1h old/);
});

describe('a file that a replayed answer names', () => {
  beforeEach(() => {
    hoursAgo(1);
    writeFileSync('a', 'first');
    utimesSync('a', 1, 1);
  });

  test('may not be overwritten, until amend accepts it', async () => {
    await start('ab', { bad: 'x' });
    expect(await start('ab', { bad: 'x' })).toEqual(ran('', 'Verified'));
    writeFileSync('a', 'second');
    const { said } = await start('ab');
    expect(said).toMatch(/\/a, which was overwritten since.*POLARIS_RERUN=amend or POLARIS_RERUN=again/);
    expect(said).not.toContain('Verified');
    hoursAgo(-1);
    expect(await start('ab', { bad: 'x', ...AMEND })).toEqual(ran('', 'Verified'));
    expect(await start('ab')).toEqual(ran('', 'Verified'));
  });

  test('may be an input that was copied again', async () => {
    const rowFiles = [[0, resolve('a')]] as const;
    hoursAgo(-1);
    await start('ab', { bad: 'x', rowFiles });
    writeFileSync('a', 'first');
    utimesSync('a', new Date(Date.now() + HOUR_MS), new Date(Date.now() + HOUR_MS));
    expect(await start('ab', { rowFiles })).toEqual(ran('', 'Verified'));
  });
});

describe('another setting', () => {
  const [small, large] = [{ settings: { $MODEL: 'small' } }, { settings: { $MODEL: 'large' } }];

  test.each<Options>([{}, LAZY, ONCE])('stops an unfinished call: %o', async (options) => {
    await start('abc', { ...options, ...small, bad: 'c' });
    expect(await start('abc', { ...options, ...large })).toEqual(ran('', '$MODEL has changed since'));
    expect(await start('ab', { ...options, ...small })).toEqual(ran('', 'Verified'));
  });

  test('stops no call that has done no row', async () => {
    await start('abc', { ...small, bad: 'a' });
    expect(await start('abc', large)).toEqual(ran('abc', 'Verified'));
  });

  test('is not asked for again once a stored call has continued with it', async () => {
    await start('abc', { ...large, bad: 'c' });
    const folder = new RunFolder();
    const store = new CallStore(resolve(folder.dataDirOf(folder.ids()[0]!), CALLS_DIR));
    for (const record of store.records.values()) store.put(Object.assign(record, { mixed: ['$MODEL'] }));
    expect(await start('abc', large)).toEqual(ran('c', 'earlier answers had another $MODEL'));
  });
});

test('amend applies to a script of which a call has no record', async () => {
  await start('ab', { bad: 'b' });
  expect(await start('ab cd', { code: 'fixed', ...AMEND })).toEqual(ran('bcd'));
  expect(await start('ab cd', AMEND)).toEqual(ran('abcd'));
});

test('another delivery is refused even with amend, unless no row is done', async () => {
  await start('abc', { bad: 'a' });
  expect(await start('abc', { ...ONCE, bad: 'c' })).toEqual(ran('abc'));
  expect(await start('abc', AMEND)).toEqual(ran('', 'another delivery'));
});

test('a lazy call stops at a done row whose file the script has written with other content', async () => {
  const source = (text: string): Options => ({
    ...LAZY,
    pull: () => {
      writeFileSync('part', text);
      return [[0, resolve('part')]];
    },
  });
  hoursAgo(-1);
  await start('abc', { ...source('old'), bad: 'b' });
  hoursAgo(-2);
  expect(await start('abc', { ...source('old'), bad: 'c' })).toEqual(ran('bc'));
  expect(await start('abc', source('new'))).toEqual(ran('', 'part has changed since'));
});

const NORMALIZED: Normalized = { code: 'read', settings: {}, account: '', credentials: [], assigned: {}, folder: null };
const lastLine = ({ said }: { readonly said: string }): string => said.trim().split('\n').at(-1)!;

/** The function reads no field of `config`. */
function withConfig(fields: Record<string, string>, normalized: Partial<Normalized> = {}): Options {
  const code = JSON.stringify(fields);
  return { code, fields, variables: { config: code.slice(-6) }, normalized: { ...NORMALIZED, ...normalized } };
}

describe('the last line', () => {
  test('names an unread field that differs, for as long as those answers are kept', async () => {
    await start('abcd', { bad: 'b', ...withConfig({ 'config.lang': 'de', 'config.out': 'monday' }) });
    const tuesday = withConfig({ 'config.lang': 'de', 'config.out': 'tuesday' });
    expect(lastLine(await start('abcd', { bad: 'c', ...tuesday }))).toContain(
      '; earlier answers had another config.out.',
    );
    expect(lastLine(await start('abcd', tuesday))).toMatch(
      /Verified: .*; earlier answers had another config.out \(job/,
    );
  });

  test('says nothing of an unchanged restart, or of a difference before the first answer', async () => {
    await start('abc', { bad: 'a', ...withConfig({ 'config.out': 'monday' }) });
    await start('abc', { bad: 'b', ...withConfig({ 'config.out': 'tuesday' }) });
    expect(await start('abc', withConfig({ 'config.out': 'tuesday' }))).toEqual({
      calls: 'bc',
      said: expect.not.stringContaining('another'),
    });
  });

  test('names what amend accepts, and not its value', async () => {
    writeFileSync('rate', '2');
    const paths = [resolve('rate')];
    await start('ab', { bad: 'z', paths, settings: { $MODEL: 'small' } });
    writeFileSync('rate', '3');
    const ended = await start('ab', { ...AMEND, paths, code: 'fixed', settings: { $MODEL: 'large' } });
    expect(ended.calls).toBe('');
    expect(lastLine(ended)).toContain(
      `Verified: 2 of 2 points done, none ran twice; earlier answers had another $MODEL, version of the code, ${paths[0]} (`,
    );
  });

  test('names a renewed token, and a token that is no credential may not change', async () => {
    const tokens = (credential: string, end: string) => ({
      settings: { $API_TOKEN: credential.repeat(8), $EOS_TOKEN: end },
    });
    await start('abc', { bad: 'b', ...tokens('a1', '</s>') });
    expect(lastLine(await start('abc', { bad: 'c', ...tokens('b2', '</s>') }))).toContain(
      'done, 1 failed; earlier answers had another $API_TOKEN.',
    );
    expect(await start('abc', tokens('b2', '<end>'))).toEqual(ran('', '$EOS_TOKEN has changed'));
  });
});

describe('the place where effects land', () => {
  const keyOf = (mode: string, filler: string): string => `sk_${mode}_${filler.repeat(8)}`;

  test.each([
    ['a variable', (key: string) => withConfig({ 'config.key': key }, { credentials: [key] })],
    ['a client', (key: string) => ({ settings: { 'client.api_key': key } })],
    ['the environment', (key: string) => ({ keyModes: { $STRIPE_KEY: key.split('_')[1]! } })],
  ])('a key in %s may be renewed, and may not go from test to live', async (_, withKey) => {
    await start('abcd', { bad: 'b', ...withKey(keyOf('test', 'a1')) });
    expect(await start('abcd', { bad: 'c', ...withKey(keyOf('test', 'b2')) })).toEqual(ran('bc'));
    expect(await start('abcd', withKey(keyOf('live', 'c3')))).toEqual(ran('', 'between test and live'));
    expect(await start('abcd', { ...AGAIN, ...withKey(keyOf('live', 'c3')) })).toEqual(ran('abcd'));
  });

  function appendingTo(file: string, variable = 'out'): Options {
    appendFileSync(file, '');
    return { outputs: [[variable, resolve(file)]], effect: (row) => appendFileSync(file, row) };
  }

  test('an output that is named by an unread field may not change, but a log may', async () => {
    const named = (file: string, variable?: string) => ({
      ...withConfig({ 'config.out': file }),
      ...appendingTo(file, variable),
    });
    await start('abc', { bad: 'c', ...named('trial.txt') });
    expect(await start('abc', named('final.txt'))).toEqual(ran('', `another file than ${resolve('final.txt')}.`));
    await start('abc', { bad: 'c', ...AGAIN, ...named('first.txt', 'errorLog') });
    expect(await start('abc', named('second.txt', 'errorLog'))).toEqual(ran('c', 'Verified'));
  });

  test('an open file that the earlier call has not recorded stops a call if it is new and empty', async () => {
    const { effect } = appendingTo('1.txt');
    await start('abc', { bad: 'c', effect: effect! });
    const blank = appendingTo('2.txt');
    // The clock of a file system may lag by a few milliseconds.
    utimesSync('2.txt', new Date(), new Date(Date.now() + 1));
    expect(await start('abc', blank)).toEqual(ran('', `another file than ${resolve('2.txt')}`));
    expect(await start('abc', appendingTo('1.txt'))).toEqual(ran('c', 'Verified'));
  });

  test('another or an emptied output stops an unfinished call, and repeats a finished one', async () => {
    await start('abc', { bad: 'b', ...appendingTo('1.txt') });
    expect(await start('abc', appendingTo('2.txt'))).toEqual(ran('', `another file than ${resolve('2.txt')}`));
    expect(await start('abc', { bad: 'z', ...appendingTo('1.txt') })).toEqual(ran('bc', 'Verified'));
    rmSync('1.txt');
    expect(await start('abc', appendingTo('1.txt'))).toEqual(ran('abc', `${resolve('1.txt')} is gone`));
  });

  test.each([
    ['log_returns.csv', ran('', 'log_returns.csv is gone')],
    ['returns.log', ran('c', 'ran again (job')],
  ])('an emptied table stops a call, and an emptied log does not: %s', async (file, expected) => {
    await start('abc', { bad: 'c', ...appendingTo(file) });
    rmSync(file);
    expect(await start('abc', appendingTo(file))).toEqual(expected);
  });

  test('an output to which no row has written does not count', async () => {
    await start('abc', { bad: 'z', outputs: appendingTo('errors-1.txt').outputs! });
    expect(await start('abc', { outputs: appendingTo('errors-2.txt').outputs! })).toEqual(ran('', 'Verified'));
  });

  test.each([
    [{}, ran('ab', '$TMPDIR is gone')],
    [ONCE, ran('', '$TMPDIR is gone')],
  ])('a finished call whose scratch folder was emptied runs again or asks: %o', async (options, expected) => {
    const scratch = resolve('../pbs.51[3].server');
    const assigned = { SLURM_JOB_ID: '471100', TMPDIR: scratch };
    const job = {
      ...options,
      ...withConfig({}, { assigned }),
      effect: (row: string) => writeFileSync(`${scratch}/${row}`, row),
    };
    mkdirSync(scratch);
    await start('ab', { bad: 'z', ...job });
    expect(await start('ab', { bad: 'z', ...job })).toEqual(ran('', 'Verified'));
    rmSync(scratch, { recursive: true });
    mkdirSync(scratch);
    expect(await start('ab', job)).toEqual(expected);
  });

  test.each([
    ['data', true, ran('', '$TMPDIR is gone')],
    ['litter', false, ran('c', 'ran again (job')],
  ])(
    'an unfinished call stops if its scratch folder has lost data, and not litter: %s',
    async (_, isNamed, expected) => {
      const TMPDIR = resolve('../scratch');
      mkdirSync(TMPDIR);
      vi.stubEnv('SLURM_JOB_ID', '471100');
      vi.stubEnv('TMPDIR', TMPDIR);
      onTestFinished(() => void vi.unstubAllEnvs());
      const job = {
        ...withConfig({}, { assigned: isNamed ? { TMPDIR } : {} }),
        effect: (row: string) => writeFileSync(`${TMPDIR}/${row}`, row),
      };
      await start('abc', { bad: 'c', ...job });
      rmSync(TMPDIR, { recursive: true });
      mkdirSync(TMPDIR);
      expect(await start('abc', job)).toEqual(expected);
    },
  );
});

test('a call stops if its scratch folder has other input, at any path, and not after a copy of the same', async () => {
  const staging = (id: string, text: string): Options => {
    const TMPDIR = resolve(`../job.${id}`);
    mkdirSync(TMPDIR);
    writeFileSync(`${TMPDIR}/rates.db`, text);
    return withConfig({}, { assigned: { TMPDIR } });
  };
  await start('abcd', { bad: 'b', ...staging('1', 'old') });
  expect((await start('abcd', { bad: 'c', ...staging('2', 'old') })).said).not.toContain('input');
  expect(await start('abcd', staging('3', 'new'))).toEqual(ran('', 'input in $TMPDIR has changed'));
});

describe('another file at the same path', () => {
  /** All files get the same size and time, so only their content differs. */
  function write(files: Record<string, string>): void {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(resolve(path, '..'), { recursive: true });
      writeFileSync(path, text);
      utimesSync(path, 1_000, 1_000);
    }
  }
  const NAMINGS = [
    ['the function', (folder: string): Options => ({ paths: [resolve(folder, 'a')] })],
    ['a folder of the function', (folder: string): Options => ({ paths: [resolve(folder)] })],
    ['a row', (folder: string): Options => ({ rowFiles: [[0, resolve(folder, 'a')]] })],
  ] as const;

  test.each(NAMINGS)('is a change if %s names it and an older folder was moved there', async (_, naming) => {
    write({ 'data/a': '2', 'older/a': '3' });
    await start('abc', { bad: 'c', ...naming('data') });
    renameSync('data', 'newer');
    renameSync('older', 'data');
    expect(await start('abc', naming('data'))).toEqual(ran('', `${resolve('data/a')} has changed`));
  });

  test.each(NAMINGS)('is a change if %s names it and the project was copied beside it', async (_, naming) => {
    write({ '../data/a': '2', '../other/data/a': '3' });
    await start('abc', { bad: 'c', ...naming('../data') });
    cpSync('.', '../other/draft', { recursive: true });
    process.chdir('../other/draft');
    expect(await start('abc', naming('../data'))).toEqual(ran('', `${resolve('../data/a')} has changed`));
  });

  test.each(NAMINGS)('is no change in a copy of the whole project, if %s names it', async (_, naming) => {
    write({ 'data/a': '2' });
    await start('abc', { bad: 'c', ...naming('data') });
    cpSync('.', '../copy', { recursive: true });
    process.chdir('../copy');
    expect(await start('abc', naming('data'))).toEqual(ran('c', 'Verified'));
  });

  test('is a change if it has the content that the script gave it after the call', async () => {
    write({ part: 'first' });
    const rowFiles = [[0, resolve('part')]] as const;
    await start('ab', { bad: 'z', rowFiles, effect: () => writeFileSync('part', 'second') });
    write({ part: 'second' });
    expect(await start('ab', { rowFiles })).toEqual(ran('', 'part has changed'));
  });

  test('is a change if an older file replaces the one that the script has written', async () => {
    write({ 'data/a': '2', 'older/a': '2' });
    const rowFiles = [[0, resolve('data/a')]] as const;
    await start('abc', { bad: 'b', rowFiles, effect: () => appendFileSync('data/a', ' converted') });
    renameSync('data', 'newer');
    renameSync('older', 'data');
    expect(await start('abc', { rowFiles })).toEqual(ran('', 'data/a has changed'));
  });

  test('is no change if the script has written it, or the run has no versions', async () => {
    write({ 'data/a': '2', 'older/a': '3' });
    const rowFiles = [[0, resolve('data/a')]] as const;
    await start('abcd', { bad: 'b', rowFiles, effect: () => writeFileSync('data/a', 'converted') });
    expect(await start('abcd', { bad: 'c', rowFiles })).toEqual(ran('bc'));
    const folder = new RunFolder();
    rmSync(resolve(folder.dirOf(folder.ids()[0]!), 'file-history'));
    renameSync('data', 'newer');
    renameSync('older', 'data');
    expect(await start('abcd', { rowFiles })).toEqual(ran('cd', 'Verified'));
  });
});

test('the refusal of a daily at-most-once call advises a name with the day', async () => {
  await start('abc', { bad: 'b', args: ['monday'], ...ONCE });
  expect(await start('abc', { args: ['tuesday'], ...ONCE })).toEqual(ran('', 'a name with the day'));
});
