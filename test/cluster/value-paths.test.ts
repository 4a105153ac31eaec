// @module-tag process
/**
 * Sends generated values through every path on which they reach job code or a service. Each arrives as it was given,
 * or is refused with its place (docs/reference/values.md). The receiver reports a value as its text of `inspect`, which
 * shows types, holes and the order of keys.
 */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { inspect, promisify } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { errorText } from '../../src/base/errors.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { joinFiles } from '../../src/cli/dataset/joined-files.ts';
import { runJobType } from '../../src/client/testing/index.ts';
import { bytesOf } from '../../src/data/arrow/sources.ts';
import { type JobJson, runner, type TaskContext } from '../../src/index.ts';
import { MEDIA_TYPES } from '../../src/protocol/api/media-types.ts';
import { MERGED_MIN } from '../../src/state/streams/merge-plan.ts';
import { project } from '../client/code-project.ts';
import { value } from '../data/plain-values.ts';
import { needs } from '../support/needs.ts';
import { barePython } from '../support/python-interpreter.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { namespacePerTest } from './namespaces.ts';

const cluster = namespacePerTest();

const SEED = fc.readConfigureGlobal().seed ?? 1;
/** Every path must take these. */
const ORDINARY = [1.5, 'n/a', '007', true, [3, 1], { z: 1, a: { y: 'b', b: 'y' } }];
const EXACT = [new Date(5), 2n ** 60n, Buffer.of(0, 255), Float32Array.of(0.5), new Map([['b', 1]]), new Set([2, 1])];
/** Job code gets these bytes in its source, so that it can send the same values. */
const BYTES = serialize([
  ...ORDINARY,
  ...EXACT,
  ...['\ud83d', 2n ** 70n, JSON.parse('{"__proto__":1}')],
  ...fc.sample(value, 60),
  ...fc.sample(fc.jsonValue({ maxDepth: 2 }), 20),
]);
const VALUES: unknown[] = deserialize(BYTES);

const SHOWN = { depth: null, maxArrayLength: null, maxStringLength: null, breakLength: Infinity, compact: true };
const show = (one: unknown): string => inspect(one, SHOWN);
const PRELUDE = `
  import { deserialize, serialize } from 'node:v8';
  const VALUES = deserialize(Buffer.from('${BYTES.toString('base64')}', 'base64'));
  const packed = (value) => serialize(value).toString('base64');`;

/** Values by their place, which a refusal must name. */
type Named = Record<string, unknown>;
const ALL: Named = Object.fromEntries(VALUES.map((one, at) => [`v${at}`, one]));

/** Tries each value alone. Returns those that were accepted. */
async function accepted(send: (one: Named, name: string) => Promise<unknown>): Promise<Named> {
  const taken: Named = {};
  for (const [name, one] of Object.entries(ALL)) {
    try {
      await send({ [name]: one }, name);
      taken[name] = one;
    } catch (thrown) {
      expect(errorText(thrown), show(one)).toMatch(new RegExp(`\\b${name}\\b`));
    }
  }
  expect(Object.values(taken).slice(0, ORDINARY.length)).toEqual(ORDINARY);
  return taken;
}

/** Applies `convert` to the value and to all its parts, from the inside. */
function converted(one: unknown, convert: (part: unknown) => unknown): unknown {
  const inner = (part: unknown) => converted(part, convert);
  if (Array.isArray(one)) return convert(Array.from(one, inner));
  if (one instanceof Map) return convert(new Map(Array.from(one, ([key, item]) => [key, inner(item)])));
  if (one?.constructor !== Object) return convert(one);
  return convert(Object.fromEntries(Object.entries(one as object).map(([key, item]) => [key, inner(item)])));
}

function without(one: unknown, absent: unknown): unknown {
  if (one?.constructor !== Object) return one;
  return Object.fromEntries(Object.entries(one as object).filter(([, item]) => item !== absent));
}

/** The conversions that each kind of path may make. They are applied to both sides. */
const RULES = {
  exact: (one: unknown) => one,
  json: (one: unknown) => converted(one, (part) => (part === 0 ? 0 : without(part, undefined))),
  bytes: (one: unknown) => converted(one, (part) => (part instanceof Uint8Array ? Buffer.from(part) : part)),
  table: (one: unknown) =>
    converted(
      converted(one, (part) => without(part, undefined)),
      asCell,
    ),
};

function asCell(part: unknown): unknown {
  if (typeof part === 'bigint' && Number.isSafeInteger(Number(part))) return Number(part);
  if (part instanceof Uint8Array) return Buffer.from(part);
  if (part instanceof Float32Array) return Array.from(part);
  if (part?.constructor !== Object) return part ?? null;
  return Object.fromEntries(Object.entries(part as object).sort(([a], [b]) => (a < b ? -1 : 1)));
}

function expectSame(rule: keyof typeof RULES, got: unknown, given: Named, path: string): void {
  const texts = (all: Named) => Object.keys(given).map((name) => `${name}: ${show(RULES[rule](all[name]))}`);
  expect.soft(texts(got as Named), path).toEqual(texts(given));
}

function unpacked(base64: unknown): Named {
  return deserialize(Buffer.from(base64 as string, 'base64'));
}

/** Returns the values that the job has reported in its column `got`. */
async function reported({ id }: Pick<JobJson, 'id'>): Promise<Named[]> {
  const { client } = cluster();
  const { state, reason } = await client.wait(id);
  expect(state, reason ?? '').toBe('done');
  return Array.from((await client.results.load(id)).getChild('got') ?? [], unpacked);
}

function jobType(source: string): string {
  return project({ 'index.js': `${PRELUDE}\n${source}` }, 'probe');
}

function jobFunction(source: string): string {
  return join(project({ 'probe.js': `${PRELUDE}\nexport default ${source}` }), 'probe.js');
}

const reportsRow = (): string => jobFunction('(row) => ({ got: packed(row) });');

test('the fields of a submit, a change and a schedule', async () => {
  const { client } = cluster();
  const code = jobType(`export class Probe {
    static settable = ['values'];
    async work(task) {
      for await (const point of task.points()) await task.emit({ got: packed(task.metadata.values) });
    }
  }`);
  // The job pauses after its first point, so that the second one gets the change.
  const waiting = await client.submit({ code, start: 0, end: 2, options: { pauseAfter: 1 } });
  await expect.poll(async () => (await client.show(waiting.id)).state).toBe('paused');
  const values = await accepted((one) => client.set(waiting.id, {}, { values: one as never }));
  const metadata = { values: values as never };

  const job = { code, start: 0, end: 1, metadata };
  expectSame('json', (await reported(await client.submit(job)))[0], values, 'submit');
  await expect(client.submit({ ...job, metadata: ALL as never })).rejects.toThrow(`metadata.v${ORDINARY.length} is`);

  await client.set(waiting.id, {}, metadata);
  await client.resume(waiting.id);
  expectSame('json', (await reported(waiting))[1], values, 'set');

  await client.putSchedule('probe', { cron: '* * * * * *', job });
  await expect.poll(async () => (await client.schedule('probe')).lastJob).not.toBeNull();
  const { lastJob } = await client.schedule('probe');
  await client.dropSchedule('probe');
  expectSame('json', (await reported({ id: lastJob! }))[0], values, 'schedule');
});

test('the fields of polarisd/testing and of a plan', nightly(), async () => {
  class Client {
    async work(task: TaskContext) {
      for await (const _ of task.points()) await task.emit({ got: serialize(task.metadata).toString('base64') });
    }
  }
  const given = await accepted((one) => runJobType(Client, { end: 1, metadata: one as never }));
  const { rows } = await runJobType(Client, { end: 1, metadata: given as never });
  expectSame('json', unpacked(rows[0]?.['got']), given, 'testing');

  const planned = await accepted((one) => {
    class Master {
      plan() {
        return { start: 0, end: 0, metadata: one as never };
      }
    }
    return runJobType({ Client, Master });
  });
  const code = jobType(`export class Probe {
    async work(task) {
      for await (const point of task.points()) await task.emit({ got: packed(task.metadata) });
    }
  }
  export class Planner {
    plan() {
      const fields = ${JSON.stringify(Object.keys(planned))}.map((name) => [name, VALUES[name.slice(1)]]);
      return { start: 0, end: 1, metadata: Object.fromEntries(fields) };
    }
  }`);
  expectSame('json', (await reported(await cluster().client.submit({ code })))[0], planned, 'plan');
});

test('the params, items and answers of map, and the body of a request', async () => {
  const { client } = cluster();
  const params = await accepted((one) =>
    client.submit({ name: 'http', start: 0, end: 0, metadata: { url: 'http://127.0.0.1/', body: one as never } }),
  ).then((all) => Object.fromEntries(Object.entries(all).filter(([, one]) => isJson(one))));
  const code = jobFunction('(item, { params }) => [item, packed({ item }), packed(params)];');
  const got = { answers: {} as Named, items: {} as Named, params: {} as Named };
  let at = 0;
  for await (const answer of client.map<unknown[]>(code, VALUES, { params: params as never })) {
    got.answers[`v${at}`] = answer[0];
    got.items[`v${at++}`] = unpacked(answer[1])['item'];
    got.params = unpacked(answer[2]);
  }
  expectSame('bytes', got.items, ALL, 'items');
  expectSame('bytes', got.answers, ALL, 'answers');
  expectSame('json', got.params, params, 'params');

  const bodies: string[] = [];
  const service = createServer(async (request, response) => {
    bodies.push(await text(request));
    response.end('{}');
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void service.close().closeAllConnections());
  await once(service, 'listening');
  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`;
  const body = { ...params, since: new Date(5), point: '{point}' };
  const { id } = await client.submit({ name: 'http', start: 0, end: 1, metadata: { url, body: body as never } });
  await client.wait(id);
  expect(bodies).toEqual([JSON.stringify({ ...body, point: 0 })]);
});

function isJson(one: unknown): boolean {
  return show(RULES.json(JSON.parse(JSON.stringify(one) ?? 'null'))) === show(RULES.json(one));
}

test('the tables of a Master and the rows for collect, from a generator that reuses its row', async () => {
  const code = jobType(`function* rows() {
    const row = {};
    for (const [at, value] of VALUES.entries()) yield Object.assign(row, { name: 'v' + at, value });
  }
  const named = (rows) => packed(Object.fromEntries(rows.map(({ name, value }) => [name, value])));
  export class Probe {
    async work(task) {
      for await (const point of task.points()) {
        await task.emit({ got: named(await task.table('values')) });
        for (const row of rows()) await task.emit(row);
      }
    }
  }
  export class Collector {
    rows = [];
    broadcastTables() {
      return { values: rows() };
    }
    collect(rows) {
      this.rows.push(...rows);
    }
    finish() {
      return [this.rows[0], { got: named(this.rows.slice(1)) }];
    }
  }`);
  const [table, collected] = await reported(await cluster().client.submit({ code, start: 0, end: 1 }));
  expectSame('exact', table, ALL, 'table');
  expectSame('exact', collected, ALL, 'collect');
});

test('a job over a stream that got only an empty list ends without rows', async () => {
  const { client } = cluster();
  await client.streams.append('quiet', []);
  const early = await client.submit({ code: reportsRow(), input: 'quiet' });
  await client.streams.seal('quiet');
  expect(await reported(early)).toEqual([]);
  expect(await reported(await client.submit({ code: reportsRow(), input: 'quiet' }))).toEqual([]);
});

test('a stored table and a stream', nightly(), async () => {
  const { client } = cluster();
  const row = await accepted((one) => client.store('one', [one]));
  await client.store('values', [row]);
  for (const rows of [[], [row], []]) await client.streams.append('appended', rows);
  await client.streams.seal('appended');
  expect(await client.store('none', [])).toMatchObject({ handle: { rows: 0 } });
  const code = reportsRow();
  expectSame('table', (await reported(await client.submit({ code, input: 'values' })))[0], row, 'table');
  expectSame('table', (await reported(await client.submit({ code, input: 'appended' })))[0], row, 'stream');
});

const SPARSE = [
  { id: 0, a: null, o: { x: 1, list: [{ p: null }, {}] } },
  { id: 1, o: { y: 'b' } },
  { id: 2, a: 5, o: { z: true } },
];

/** Returns the name of a result with these rows. */
async function resultWith(rows: readonly object[]): Promise<string> {
  const { client } = cluster();
  const code = jobType(`export class Source {
    async work(task) {
      for await (const point of task.points()) await task.emit(${JSON.stringify(rows)}[point]);
    }
  }`);
  return `${(await client.wait((await client.submit({ code, start: 0, end: rows.length })).id)).id}.result`;
}

const SOURCES = ['a file', 'several files', 'a mixed column', 'stored rows', 'a result', 'a mixed result'];

test.each(casesOfTier([...SOURCES, 'appended rows', 'appended lines'], 4))(
  'code, programs and requests get the JSON of %s',
  async (kind) => {
    const { client } = cluster();
    let input = 'rows';
    const rows = kind.startsWith('a mixed') ? [{ v: 5 }, { v: '5' }, { v: 'n/a' }, { v: null }, {}] : SPARSE;
    const lines = rows.map((row) => JSON.stringify(row));
    if (kind === 'several files') {
      const dir = project(Object.fromEntries(lines.map((line, at) => [`${at}.jsonl`, line])));
      const files = lines.map((_, at) => ({ path: join(dir, `${at}.jsonl`), format: 'jsonl' }) as const);
      const table = await bytesOf((await joinFiles(files, {}, null)).read());
      await client.datasets.put('rows', table, { contentType: MEDIA_TYPES.arrow });
    } else if (kind.endsWith('result')) {
      input = await resultWith(rows);
    } else if (kind === 'stored rows') {
      await client.store('rows', rows);
    } else if (kind.startsWith('appended')) {
      if (kind === 'appended rows') await client.streams.append('rows', rows);
      else await client.streams.appendFile('rows', Buffer.from(lines.join('\n')), { contentType: MEDIA_TYPES.jsonl });
      await client.streams.seal('rows');
    } else {
      const options = { contentType: MEDIA_TYPES.jsonl, asWritten: kind === 'a mixed column' };
      await client.datasets.put('rows', Buffer.from(lines.join('\n')), options);
    }
    expect(show(await reported(await client.submit({ code: reportsRow(), input })))).toBe(show(rows));

    const bodies: string[] = [];
    const service = createServer(async (request, response) => {
      bodies.push(await text(request));
      response.end('{}');
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void service.close().closeAllConnections());
    await once(service, 'listening');
    const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`;
    const metadata = { url, body: '{rows}', chunk: 2, headers: { 'Content-Type': 'application/x-ndjson' } };
    const sent = await client.submit({ name: 'http', input, metadata });
    const { state, reason } = await client.wait(sent.id);
    expect(state, reason ?? '').toBe('done');
    expect(bodies.join('').trim().split('\n').sort()).toEqual(lines.toSorted());

    const { id } = await client.submit({ name: 'exec', input, metadata: { command: ['cat'], stdin: 'jsonl' } });
    await client.wait(id);
    const printed: string[] = [];
    for await (const { text } of client.logs(id)) printed.push(text);
    expect(printed.sort()).toEqual(lines.toSorted());
  },
);

test('a job over a stream gets the keys of each append, also after a merge and a new column', nightly(), async () => {
  const { client } = cluster();
  const { streams } = client;
  const asLines = (rows: object[]) => Buffer.from(rows.map((row) => JSON.stringify(row)).join('\n'));
  const rows: object[] = [{ id: 0, count: 2, o: { x: 1, y: 2 } }];
  await streams.append('rows', rows);
  const storedBytes = async () => (await streams.info('rows')).bytes;
  const blobBytesMin = await storedBytes();
  const early = await client.submit({ code: reportsRow(), input: 'rows' });
  for (let id = 1; id <= 2 * MERGED_MIN; id++) {
    const row = [{ id, count: null, o: null }, { id }, { id, count: 3, o: { y: null } }][id % 3]!;
    rows.push(row);
    if (id % 2 === 0) await streams.appendFile('rows', asLines([row]), { contentType: MEDIA_TYPES.jsonl });
    else await streams.append('rows', [row]);
  }
  await streams.appendFile('rows', Buffer.from('id\n50\n'), { contentType: MEDIA_TYPES.csv });
  const together = [{ id: 51, count: null }, { id: 52 }];
  await Promise.all(together.map((row) => streams.append('rows', [row])));
  rows.push({ id: 50 }, ...together);
  await streams.set('rows', { addColumns: [{ name: 'region', type: 'utf8' }] });
  await streams.append('rows', [{ id: 53, region: 'eu' }]);
  await streams.seal('rows');
  expect(show(await reported(early))).toBe(show([...rows, { id: 53 }]));

  // Without a merge, each append has a blob. Afterwards, fewer than half of them are left.
  await expect.poll(storedBytes).toBeLessThan(2 * MERGED_MIN * blobBytesMin);
  rows.push({ id: 53, region: 'eu' });
  expect(show(await reported(await client.submit({ code: reportsRow(), input: 'rows' })))).toBe(show(rows));
  const code = jobType(`export class Probe {
    async work(task) {
      for await (const point of task.points()) for (const row of await task.table('rows')) await task.emit({ got: packed(row) });
    }
  }
  export class Sender {
    broadcastTables() {
      return { rows: 'rows' };
    }
  }`);
  expect(show(await reported(await client.submit({ code, start: 0, end: 1 })))).toBe(show(rows));
  for await (const { batch } of streams.read('rows'))
    expect(batch.schema.names).toEqual(['id', 'count', 'o', 'region']);
});

test('polarisd/testing gives the rows of an input with their keys', async () => {
  const got: unknown[] = [];
  class Client {
    async work(task: TaskContext) {
      for await (const { row } of task.rows()) got.push(row);
    }
  }
  await runJobType(Client, { input: SPARSE });
  expect(show(got)).toBe(show(SPARSE));
});

test('a program gets a mixed result with a missing key as text, CSV and arguments', async () => {
  const { client } = cluster();
  const code = jobType(`export class Source {
    async work(task) {
      for await (const point of task.points()) await task.emit([{ v: 5 }, { v: 'n/a' }, { v: '6' }, {}][point]);
    }
  }`);
  const input = `${(await client.wait((await client.submit({ code, start: 0, end: 4 })).id)).id}.result`;
  const cases = [
    { command: ['cat'], stdin: 'text' },
    { command: ['tail', '-n', '+2'], stdin: 'csv' },
    { command: ['echo', '{row.v}'], perPoint: true },
  ];
  for (const metadata of cases) {
    const { id } = await client.submit({ name: 'exec', input, start: 0, end: 3, metadata: metadata as never });
    await client.wait(id);
    const printed: string[] = [];
    for await (const { text } of client.logs(id)) printed.push(text);
    expect(printed.sort(), metadata.command[0]).toEqual(['5', '6', 'n/a']);
  }
});

test('an undefined field of a stored row is missing, and a download has null for it', async () => {
  const { client } = cluster();
  const at = new Date(5);
  await client.store('rows', [{ a: undefined, o: { at, x: undefined } }, { a: 2n, o: { x: [1, undefined] } }, {}]);
  const got = await reported(await client.submit({ code: reportsRow(), input: 'rows' }));
  expect(show(got)).toBe(show([{ o: { at } }, { a: 2, o: { x: [1, null] } }, {}]));
  const table = await client.load('rows');
  expect(table.schema.names).toEqual(['a', 'o']);
  expect([...table.getChild('a')!]).toEqual([null, 2n, null]);
});

test.each(casesOfTier(['a file', 'a mixed column', 'a stream', 'a mixed result'], 2))(
  'a runner gets the rows of %s',
  async (kind) => {
    const { client, url, namespace } = cluster();
    const asWritten = kind.startsWith('a mixed');
    const rows = asWritten ? [{ v: 5 }, { v: '5' }, { v: null }, {}] : SPARSE;
    const lines = rows.map((row) => JSON.stringify(row)).join('\n');
    let input = 'rows';
    if (kind === 'a stream') {
      await client.streams.append(input, rows);
      await client.streams.seal(input);
    } else if (kind === 'a mixed result') input = await resultWith(rows);
    else await client.datasets.put(input, Buffer.from(lines), { contentType: MEDIA_TYPES.jsonl, asWritten });
    const got: unknown[] = [];
    const names = new Set<unknown>();
    const plain = async (task: TaskContext) => {
      for await (const { row } of task.rows()) got.push(row);
    };
    const arrow = async (task: TaskContext) => {
      for await (const { batch } of task.batches()) for (const name of batch.schema.names) names.add(name);
    };
    const stop = new AbortController();
    const running = runner({ urls: [url], namespace, worker: 'app', types: { plain, arrow }, signal: stop.signal });
    try {
      const offered = async () => (await client.workers()).flatMap(({ jobTypes }) => jobTypes);
      await expect.poll(offered).toEqual(expect.arrayContaining(['plain', 'arrow']));
      for (const name of ['plain', 'arrow']) {
        const { state, reason } = await client.wait((await client.submit({ name, input })).id);
        expect(state, reason ?? '').toBe('done');
      }
    } finally {
      stop.abort();
      await running;
    }
    expect(show(got)).toBe(show(rows));
    expect([...names]).toEqual(Object.keys(rows[0]!));
  },
);

test('a result as the next input', nightly(), async () => {
  const { client } = cluster();
  const row = await accepted((one) => {
    class Client {
      async work(task: TaskContext) {
        for await (const _ of task.points()) await task.emit(one);
      }
    }
    return runJobType(Client, { end: 1 });
  });
  const names = JSON.stringify(Object.keys(row));
  const nextOf = async (code: string, end = 1): Promise<Named[]> => {
    const { id } = await client.wait((await client.submit({ code, start: 0, end, options: { taskSize: 1 } })).id);
    const { schema } = await client.results.load(id);
    expect(schema.names.filter((name) => String(name).startsWith('polaris.'))).toEqual([]);
    return reported(await client.submit({ code: reportsRow(), input: `${id}.result` }));
  };
  const wide = `Object.fromEntries(${names}.map((name) => [name, VALUES[name.slice(1)]]))`;
  expectSame('bytes', (await nextOf(jobFunction(`() => ${wide};`)))[0], row, 'a column for each value');

  const long = `${names}.map((name) => ({ name, value: VALUES[name.slice(1)] }))`;
  const finishing = `export class Probe { async work(task) { for await (const point of task.points()); } }
    export class Collector { collect() {} finish() { return ${long}; } }`;
  const sources = {
    'one column': [
      jobFunction(`function* () { const row = {}; for (const one of ${long}) yield Object.assign(row, one); }`),
      1,
    ],
    'an output for each value': [jobFunction(`(point) => ${long}[point];`), Object.keys(row).length],
    finish: [jobType(finishing), 1],
  } as const;
  for (const [path, [code, end]] of Object.entries(sources)) {
    const got = (await nextOf(code, end)).map(({ name, value }) => [name, value]);
    expectSame('bytes', Object.fromEntries(got), row, path);
  }
});

test(
  'the rows of a result with different keys, for a table, for Arrow code and for Python',
  nightly(needs('python3')),
  async () => {
    const { client } = cluster();
    const rows = [{ a: '5', b: null }, { b: { x: 2n, y: new Date(5) }, a: 5 }, { b: { y: 'n/a' } }];
    const code = jobType(`export class Source {
    async work(task) {
      for await (const point of task.points()) await task.emit(deserialize(Buffer.from('${serialize(rows).toString('base64')}', 'base64'))[point]);
    }
  }`);
    const { id } = await client.wait((await client.submit({ code, start: 0, end: 3, options: { taskSize: 2 } })).id);
    const input = `${id}.result`;
    const reader = jobType(`export class Probe {
    async work(task) {
      const table = [...(await task.table('rows'))];
      for await (const { batch } of task.batches())
        for (const { a } of batch) await task.emit({ got: packed({ a, names: batch.schema.names, table }) });
    }
  }
  export class Sender {
    broadcastTables() {
      return { rows: '${input}' };
    }
  }`);
    const got = await reported(await client.submit({ code: reader, input }));
    expect(show(got)).toBe(show(['5', '5', null].map((a) => ({ a, names: ['a', 'b'], table: rows }))));

    const probe = join(project({ 'probe.py': 'def probe(row):\n    return {"got": repr(row)}\n' }), 'probe.py:probe');
    const job = await client.wait((await client.submit({ code: probe, input, metadata: { python: barePython() } })).id);
    expect([...(await client.results.load(job.id)).getChild('got')!]).toEqual([
      "{'a': '5', 'b': None}",
      "{'b': {'x': 2, 'y': datetime.datetime(1970, 1, 1, 0, 0, 0, 5000, tzinfo=datetime.timezone.utc)}, 'a': 5}",
      "{'b': {'y': 'n/a'}}",
    ]);
  },
);

test('a result keeps the keys of Python for Python, and has strings for all others', needs('python3'), async () => {
  const { client } = cluster();
  const source = `from collections import Counter
from datetime import date
from decimal import Decimal
ROWS = [
    {"m": {2: "b", 0: "test", "x": None}, "price": Decimal("1.10")},
    {"m": {None: [{(1, "a"): 2.0}], date(2026, 1, 8): Counter([True])}, "price": Decimal("2.50")},
    {"m": {"0": "text"}},
]
def first(point): return ROWS[point]
def second(row): return {"got": repr(row)}`;
  const dir = project({ 'steps.py': source });
  const metadata = { python: barePython() };
  const { id } = await client.submit({ code: join(dir, 'steps.py:first'), start: 0, end: 3, metadata });
  await client.wait(id);
  const input = `${id}.result`;
  const next = await client.wait((await client.submit({ code: join(dir, 'steps.py:second'), input, metadata })).id);
  expect([...(await client.results.load(next.id)).getChild('got')!], next.reason ?? '').toEqual([
    "{'point': 0, 'm': {2: 'b', 0: 'test', 'x': None}, 'price': Decimal('1.10')}",
    "{'point': 1, 'm': {None: [{(1, 'a'): 2.0}], datetime.date(2026, 1, 8): {True: 1}}, 'price': Decimal('2.50')}",
    "{'point': 2, 'm': {'0': 'text'}}",
  ]);
  const [row] = await reported(await client.submit({ code: reportsRow(), input }));
  expect(Object.keys(row!)).toEqual(['point', 'm', 'price']);
  expect(row!['m']).toEqual({ 0: 'test', 2: 'b', x: null });
});

test.for([1, 4])(
  'Python gets the decimals of mixed columns from tasks of %i points',
  needs('python3'),
  async (size) => {
    const { client } = cluster();
    const source = `from decimal import Decimal
def row_of(point):
    value = [Decimal("12345678901234567.10"), "n/a", 3, 0.5][point]
    return {"point": point, "v": value, "in": {0: [value]}, "n": value if point in (0, 3) else 3}
def second(row): return {"got": repr(row) == repr(row_of(row["point"])) and "same" or repr(row)}`;
    const dir = project({ 'steps.py': source });
    const metadata = { python: barePython() };
    const options = { taskSize: size };
    const { id } = await client.submit({ code: join(dir, 'steps.py:row_of'), start: 0, end: 4, metadata, options });
    await client.wait(id);
    const next = await client.submit({ code: join(dir, 'steps.py:second'), input: `${id}.result`, metadata });
    const { reason } = await client.wait(next.id);
    expect([...(await client.results.load(next.id)).getChild('got')!], reason ?? '').toEqual(Array(4).fill('same'));
  },
);

test('keyed state', async () => {
  const { client } = cluster();
  const code = jobType(`import { tableFromArrays } from 'apache-arrow';
  export class Keeper {
    static key = 'key';
    static partitions = 1;
    apply(rows, state) {
      const outcomes = VALUES.map((value, at) => {
        try {
          state.set('key', { ['v' + at]: value });
          return { kept: state.get('key') };
        } catch (error) {
          return { error: error.message };
        }
      });
      return tableFromArrays({ got: outcomes.map(packed) });
    }
  }`);
  await client.store('keys', [{ key: 'key' }]);
  const outcomes = await reported(await client.submit({ code, input: 'keys' }));
  const kept = await accepted(async (_, name) => {
    const { error } = outcomes[Number(name.slice(1))]!;
    if (error !== undefined) throw new Error(error as string);
  });
  expectSame('json', Object.assign({}, ...outcomes.map((one) => one['kept'])), kept, 'state');
});

test('the fields, params, items, tables and streams of Python', needs('python3'), async () => {
  const [python, ...flags] = barePython();
  const env = { ...cluster().env, PYTHONPATH: join(PACKAGE_DIR, 'src/client/python'), PYTHONDONTWRITEBYTECODE: '1' };
  const cwd = project({
    'probe.py': 'def probe(item, **params):\n    return [item, repr(item), repr(params["all"])]\n',
  });
  const program = join(import.meta.dirname, 'value_paths.py');
  const run = promisify(execFile)(python, [...flags, program, String(SEED), python], { cwd, env });
  expect((await run).stdout).toBe('fields\nmap\ntables\n');
});
