/**
 * Jobs with plain values give their code the same rows as the last release does, and export the same CSV bytes. Where
 * the release made a string of a number or a boolean, the generated value is expected instead.
 *
 * Each generated column is one case, so that a few jobs cover many. FC_SEED generates other tables.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { jsonValue } from '../../src/data/rows/input-values.ts';
import { MEDIA_TYPES } from '../../src/protocol/api/media-types.ts';
import { bytesOfAll, SEED } from '../data/arbitrary.ts';
import { programOf } from '../proof/release.ts';
import { needs } from '../support/needs.ts';
import { nightly } from '../support/tiers.ts';

const NODE = 'n1';
const ROWS = 120;
/** A result has several outputs, whose columns may differ in type. */
const TASK_SIZE = 40;
/** So long that a busy machine costs the worker no session, which would fail the only attempt of a job. */
const SESSION_TTL_MS = 60_000;

const WHOLE = { depth: null, maxStringLength: null, maxArrayLength: null, breakLength: Infinity, compact: true };

const CLIENT = `import { appendFileSync } from 'node:fs';
import { inspect } from 'node:util';

const WHOLE = { ...${JSON.stringify(WHOLE)}, breakLength: Infinity };

function record({ log }, reader, row) {
  const values = Object.entries(row).map(([name, value]) => [reader, row.id, name, inspect(value, WHOLE)]);
  const shape = [reader, row.id, Reflect.ownKeys(row), Object.getPrototypeOf(row) === Object.prototype];
  appendFileSync(log, [shape, ...values].map((entry) => JSON.stringify(entry) + '\\n').join(''));
}

export class Client {
  static plainValues = true; // For the last release.

  async work(task) {
    for await (const { row } of task.rows()) {
      record(task.metadata, 'Client', row);
      await task.emit(row);
      if (row.id % 2 === 0) continue;
      for (const name of Object.keys(row)) {
        if (Array.isArray(row[name])) row[name].push('changed');
        else if (name !== 'id') row[name] = 'changed';
      }
      if (row.id % 10 === 1) await task.emit(row);
    }
  }
}
`;

const MASTER = `
export class Master {
  rows = [];

  collect(rows, { metadata }) {
    for (const row of rows) record(metadata, 'Master', row);
    this.rows.push(...rows);
  }

  finish() {
    return this.rows.toSorted((one, other) => one.id - other.id);
  }
}
`;

const JOB_TYPES = { emits: CLIENT, collects: CLIENT + MASTER };

const ODD_NAMES = ['__proto__', 'constructor', 'a"b', "it's", 'a\\b', '\\', 'a\nb', 'a\r\nb', '7', '0', 'a,b', 'größe'];

const around = (...bounds: bigint[]) =>
  fc
    .tuple(fc.constantFrom(...bounds), fc.bigInt(-2n, 2n), fc.constantFrom(1n, -1n))
    .map(([bound, step, sign]) => String(sign * (bound + step)));
const textFrom = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 16 });
const asJson = (values: fc.Arbitrary<unknown>) => values.map((value) => JSON.stringify(value));

const ODD_TEXT = textFrom(...'a1 \t",;\\\r\n=é€😀\ufeff');

/** Each kind generates the JSON of a cell. */
const KINDS: readonly fc.Arbitrary<string>[] = [
  asJson(fc.integer({ min: -1_000, max: 1_000_000 })),
  around(0n, 10n ** 9n, 2n ** 31n, 2n ** 32n),
  around(2n ** 31n, 2n ** 53n - 3n),
  around(2n ** 53n),
  asJson(fc.double({ noNaN: true, noDefaultInfinity: true })),
  asJson(fc.boolean()),
  asJson(textFrom(...'abcxyz-@.')),
  asJson(textFrom(...'aé€😀')),
  asJson(ODD_TEXT),
  asJson(fc.tuple(ODD_TEXT, fc.constantFrom(1, 8, 200)).map(([text, count]) => text.repeat(count))),
  asJson(fc.array(fc.integer(), { maxLength: 3 })),
];

const KIND = fc.constantFrom(...KINDS);
const cells = (kind: fc.Arbitrary<string>, count = ROWS) => fc.array(kind, { minLength: count, maxLength: count });
const withNulls = (kind: fc.Arbitrary<string>) => fc.option(kind, { nil: 'null', freq: 4 });

/** Returns JSON lines with a column of each kind, and further columns with odd names. */
function generateTable(seed: number, hasNulls: boolean, oddColumn: fc.Arbitrary<string[]>): string {
  const names = [...KINDS.map((_, at) => `kind${at}`), ...ODD_NAMES];
  const plainColumns = KINDS.map((kind) => cells(hasNulls ? withNulls(kind) : kind));
  const table = fc.tuple(...plainColumns, ...ODD_NAMES.map(() => oddColumn));
  const columns = fc.sample(table, { seed, numRuns: 1 })[0]!;
  const lineOf = (row: number) => names.map((name, at) => `${JSON.stringify(name)}:${columns[at]![row]}`).join();
  return Array.from({ length: ROWS }, (_, row) => `{"id":${row},${lineOf(row)}}\n`).join('');
}

const UNIFORM = KIND.chain((kind) => cells(kind));
const MIXED = fc.tuple(KIND, KIND).chain((kinds) => cells(withNulls(fc.oneof(...kinds))));
const CHANGING = fc
  .tuple(KIND, KIND)
  .chain(([first, later]) => fc.tuple(cells(withNulls(first), TASK_SIZE), cells(later, ROWS - TASK_SIZE)))
  .map((parts) => parts.flat());

const TABLES = {
  uniform: generateTable(SEED, false, UNIFORM),
  mixed: generateTable(SEED + 1, true, MIXED),
  changing: generateTable(SEED + 2, true, CHANGING),
};

interface Outcome {
  readonly name: string;
  readonly input: string;
  /** What the Client and the Master have seen, sorted, since their calls interleave. */
  readonly seen: readonly string[];
  /** The lines of the result as Latin-1, which keeps each byte. */
  readonly csv: readonly string[];
}

/** Runs each job type over each table, on one node of the built checkout `tree`. */
async function runJobs(tree: string): Promise<Outcome[]> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-plain-rows-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const jobsDir = join(dir, 'jobs');
  for (const [name, source] of Object.entries(JOB_TYPES)) {
    mkdirSync(join(jobsDir, name), { recursive: true });
    writeFileSync(join(jobsDir, name, 'index.js'), source);
  }
  writeFileSync(join(dir, 'package.json'), '{"type":"module"}');
  const cluster = await LocalCluster.create({
    dir,
    program: programOf(tree),
    nodes: [{ id: NODE, role: 'voter', slots: 1 }],
    flags: ['--jobs', jobsDir, '--session-ttl-ms', String(SESSION_TTL_MS)],
  });
  try {
    cluster.start();
    await cluster.until('the worker', async () => (await cluster.status(NODE))?.workers?.[0] ?? null);
    const client = new PolarisClient({ urls: [cluster.url(NODE)], onWarning: () => {} });
    const outcomes: Outcome[] = [];
    for (const [input, lines] of Object.entries(TABLES)) {
      await client.datasets.put(input, Buffer.from(lines), { contentType: MEDIA_TYPES.jsonl, asWritten: true });
      for (const name of Object.keys(JOB_TYPES))
        outcomes.push(await runJob(client, name, input, join(dir, `${name}-${input}.log`)));
    }
    return outcomes;
  } finally {
    await cluster.stop('SIGTERM');
  }
}

async function runJob(client: PolarisClient, name: string, input: string, log: string): Promise<Outcome> {
  const options = { maxAttempts: 1, taskSize: TASK_SIZE };
  const { id } = await client.submit({ name, input, metadata: { log }, options });
  const { state, reason } = await client.wait(id, { untilStalled: true });
  const { failed } = await client.failures(id);
  expect(state, `${name} over ${input}: ${failed[0]?.error ?? reason}`).toBe('done');
  const { body } = await client.results.get(id, { accept: MEDIA_TYPES.csv });
  const csv = Buffer.from(await bytesOfAll(body)).toString('latin1');
  return {
    name: `${name} over ${input}`,
    input,
    seen: readFileSync(log, 'utf8').split('\n').sort(),
    csv: csv.split('\n'),
  };
}

/** The release gave only strings for a mixed column that has a string such as `"5"`. */
function corrected({ input, seen }: Outcome): string[] {
  const lines = TABLES[input as keyof typeof TABLES].trimEnd().split('\n');
  const rows = lines.map((line) => jsonValue(line) as Record<string, unknown>);
  const correct = (line: string): string => {
    const [reader, id, name, shown] = JSON.parse(line);
    if (typeof name !== 'string' || !/^'(-?\d[\d.e+-]*|true|false)'$/.test(shown)) return line;
    return JSON.stringify([reader, id, name, inspect(rows[id]![name], WHOLE)]);
  };
  return seen.map((line) => line && correct(line)).sort();
}

test('generated rows reach job code and CSV as they do in the last release', nightly(needs('release')), async () => {
  const [released, present] = await Promise.all([runJobs(String(process.env['RELEASE'])), runJobs(PACKAGE_DIR)]);
  for (const [at, outcome] of released.entries()) {
    const { name, seen, csv } = outcome;
    expect(seen.length, name).toBeGreaterThan(ROWS * ODD_NAMES.length);
    expect(csv.length, name).toBeGreaterThan(ROWS);
    expect(present[at]!.seen, name).toEqual(corrected(outcome));
    expect(present[at]!.csv, name).toEqual(csv);
  }
});
