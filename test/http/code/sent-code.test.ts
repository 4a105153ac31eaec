/**
 * Code over HTTP, on three nodes with real blob stores: its upload, and the requests that name it.
 */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { MIB } from '../../../src/base/units.ts';
import { ARCHIVE_BYTES_MAX, type Archive, versionOf } from '../../../src/jobtype/code/archive.ts';
import type { CodeReferenceJson } from '../../../src/protocol/api/code.ts';
import type { MasterJob } from '../../../src/protocol/interfaces/env.ts';
import { CODE_OFFER } from '../../../src/state/model/job-code.ts';
import type { Planner } from '../../../src/worker/jobhost/masters/master-planner.ts';
import { DataCluster } from '../../data/blobs/cluster/cluster.ts';
import { usageOf } from '../../data/blobs/store/content.ts';
import { jobId, MAIL, type Pen } from '../../state/fixtures.ts';
import { filesCode, functionCode, pythonCode, typeCode } from './fixtures.ts';

const ID = jobId(1);
const JOB = `/v1/jobs/${ID}`;

let cluster: DataCluster;
let pen: Pen;
/** The calls of Masters, with the node that made each. */
let calls: { readonly node: string; readonly step: string; readonly version: string | undefined }[];
let whilePlanning: () => Promise<void>;

function plannerOf(node: string): Planner {
  const called = (step: string, { code }: MasterJob) => void calls.push({ node, step, version: code?.version });
  return {
    async plan(job) {
      called('plan', job);
      await whilePlanning();
      return { start: 3, end: 8, input: null };
    },
    async preflight(job) {
      called('preflight', job);
      return { warnings: ['the photos are large'] };
    },
    placePause: async () => null,
    withTables: (_job, use) => use([], {}),
    validate: async (job) => called('validate', job),
  };
}

beforeEach(async () => {
  calls = [];
  whilePlanning = async () => {};
  cluster = await DataCluster.open(3, null, { createParts: ({ id }) => ({ planner: plannerOf(id) }) });
  pen = cluster.pen;
  for (const node of cluster.nodes) node.takesCode = true;
});
afterEach(() => cluster.close());

/** A follower gets the requests, unless `at` says otherwise. */
async function ask(method: 'GET' | 'POST' | 'PUT' | 'PATCH', url: string, payload?: object, at = 1) {
  const response = await cluster.node(at).app!.inject({ method, url, ...(payload && { payload }) });
  return response.json();
}

async function upload({ version, bytes }: Pick<Archive, 'version' | 'bytes'>, query = '') {
  return ask('PUT', `/v1/code/${version}${query}`, Buffer.from(bytes), 2);
}

function submit(code: CodeReferenceJson, fields: object = {}, query = '') {
  return ask('POST', `/v1/jobs${query}`, { id: ID, name: './score.ts', code, start: 0, end: 10, ...fields });
}

const blobOf = ({ upload: receipt = '' }: CodeReferenceJson): string => receipt.split('.')[0] ?? '';
const refusal = (code: string, detail = '') => ({ code, detail: expect.stringContaining(detail) });

/** As garbage collection does. */
async function collect(hash: string): Promise<void> {
  pen.apply({ kind: 'condemn', hashes: [hash] });
  for (const { store } of cluster.nodes) await store.deleteBelow(hash, pen.table.appliedIndex);
}

describe('an upload', () => {
  test.each([0, 2 * MIB])(
    'is on a majority when it is answered, and is needed once (%i more bytes)',
    async (padding) => {
      const archive = functionCode(padding);
      const { version } = archive;
      expect(await submit({ version })).toMatchObject(refusal('CODE_MISSING'));
      expect(pen.table.job(ID)).toBeUndefined();
      const code = await upload(archive);
      expect((await cluster.holders(blobOf(code))).length).toBeGreaterThanOrEqual(2);
      expect(await submit(code)).toMatchObject({ id: ID, code: { version, kind: 'function', label: 'score.ts' } });
      expect(pen.table.isHeld(blobOf(code))).toBe(true);
      expect(await submit({ version }, { id: jobId(2) })).toMatchObject({ id: jobId(2), code: { version } });
    },
  );

  test('outlasts the node that took it', async () => {
    const code = await upload(functionCode());
    await cluster.node(2).down();
    expect(await submit(code)).toMatchObject({ id: ID });
  });

  test.each(['before its submit', 'while its job is planned'])(
    'that is collected %s is asked for again',
    async (when) => {
      const archive = typeCode({ overseen: true, plans: true });
      const code = await upload(archive);
      if (when === 'before its submit') await collect(blobOf(code));
      else whilePlanning = () => collect(blobOf(code));
      const unplanned = { start: undefined, end: undefined };
      expect(await submit(code, unplanned)).toMatchObject(refusal('CODE_MISSING'));
      expect(pen.table.job(ID)).toBeUndefined();
      whilePlanning = async () => {};
      expect(await submit(await upload(archive), unplanned)).toMatchObject({ id: ID });
    },
  );

  test('is refused, and not stored, unless it is a safe archive of its version', async () => {
    const { bytes, version } = filesCode();
    const escaping = Buffer.from(Buffer.from(bytes).toString().replace('tag.sh', '../tag'));
    for (const [body, detail] of [
      [escaping, '../tag'],
      [bytes.subarray(0, -1), 'bytes'],
      [Buffer.from('PK'), 'JSON'],
    ] as const) {
      expect(await upload({ bytes: body, version: versionOf(body) })).toMatchObject(refusal('BAD_CODE', detail));
    }
    expect(await upload({ bytes, version: '0'.repeat(64) })).toMatchObject(refusal('BAD_CODE', version));
    expect(await upload({ bytes, version: 'latest' })).toMatchObject(refusal('BAD_REQUEST'));
    const huge = { bytes: Buffer.alloc(ARCHIVE_BYTES_MAX + 1), version };
    expect(await upload(huge)).toMatchObject(refusal('CODE_TOO_LARGE'));
    for (const { store } of cluster.nodes) expect((await usageOf(store)).blobs).toBe(0);
  });

  test('gives another namespace nothing, whatever it knows of version, blob and receipt', async () => {
    const code = await upload(functionCode());
    const { version } = code;
    await submit(code);
    const other = '?namespace=other';
    const own = await upload(functionCode(), other);
    const guesses = [code.upload, blobOf(code), own.upload, own.upload.replace(blobOf(own), blobOf(code))];
    for (const guess of [{ version }, ...guesses.map((receipt) => ({ version, upload: receipt }))]) {
      expect(await submit(guess, { id: jobId(2) }, other)).toMatchObject(refusal('CODE_MISSING'));
    }
    expect(await ask('GET', `/v1/code/${version}${other}`)).toMatchObject(refusal('NOT_FOUND'));
  });
});

describe('a submit with code', () => {
  test('of a function has its schema, and a window that fits its delivery', async () => {
    const code = await upload(functionCode());
    expect(await submit(code, { metadata: { size: 1 } })).toMatchObject(refusal('BAD_METADATA', 'size'));
    expect(await submit(code, { metadata: { python: 'uv run' } })).toMatchObject(refusal('BAD_METADATA', 'Python'));
    const narrow = { metadata: { chunk: 8 }, options: { commitEvery: 4 } };
    expect(await submit(code, narrow)).toMatchObject(refusal('BAD_OPTION', 'chunk'));
    const ofPython = { id: jobId(2), metadata: { python: 'uv run' } };
    expect(await submit(await upload(pythonCode()), ofPython)).toMatchObject(ofPython);
    const once = { metadata: { chunk: 8 }, options: { delivery: 'at-most-once', parallel: 3 } };
    expect(await submit(code, once)).toMatchObject({ options: { commitEvery: 2 * 8 * 3 } });
  });

  test('never has the name of an installed type, and files are for exec alone', async () => {
    const [ofFunction, files] = [await upload(functionCode()), await upload(filesCode())];
    for (const [code, name] of [
      [ofFunction, MAIL],
      [ofFunction, 'exec'],
      [ofFunction, './'],
      [files, MAIL],
      [files, './tools'],
    ]) {
      expect([name, await submit(code, { name })]).toMatchObject([name, refusal('BAD_CODE')]);
    }
    expect(await ask('POST', '/v1/jobs', { name: './a.ts', start: 0, end: 1 })).toMatchObject(refusal('BAD_CODE'));
    pen.join('w1', ['exec', CODE_OFFER.name]);
    expect(await submit(files, { name: 'exec' })).toMatchObject({
      name: 'exec',
      code: { kind: 'files' },
      reason: null,
    });
  });

  test('is checked and planned by the Master in that code, and has its defaults', async () => {
    const metadataSchema = { required: ['width'] };
    const declared = { overseen: true, plans: true, preflights: true, settable: ['width'], commitEvery: 7 };
    const code = await upload(typeCode({ ...declared, metadataSchema }));
    const job = { name: './resize', start: undefined, end: undefined };
    expect(await submit(code, job)).toMatchObject(refusal('BAD_METADATA', 'width'));
    const planned = { start: 3, end: 8, options: { commitEvery: 7 }, warnings: ['the photos are large'] };
    expect(await submit(code, { ...job, metadata: { width: 1 } })).toMatchObject(planned);
    expect(await ask('PATCH', JOB, { metadata: { width: 2 } })).toMatchObject({ metadata: { width: 2 } });
    cluster.node(0).takesCode = false;
    expect(await ask('PATCH', JOB, { metadata: { width: 3 } })).toMatchObject(refusal('CODE_DISABLED'));
    const { version } = code;
    expect(calls).toEqual(['preflight', 'plan', 'validate'].map((step) => ({ node: 'n1', step, version })));
    expect(await ask('GET', `/v1/code/${version}`)).toMatchObject({ jobType: { metadataSchema, plans: true } });
  });

  test('survives any schema, also the same $id in the next version', async () => {
    const outcomes = [];
    const slow = { properties: { text: { pattern: '^(a+)+$' } } };
    const [named, async] = [{ $id: 'https://example.com/resize' }, { $async: true, required: ['width'] }];
    for (const [at, metadataSchema] of [named, named, async, { $ref: '#' }, { $ref: 'absent' }, slow].entries()) {
      const fields = { id: jobId(at), metadata: { text: `${'a'.repeat(50)}b` } };
      const { status, code } = await submit(await upload(typeCode({ metadataSchema })), fields);
      outcomes.push(status === undefined ? 'ok' : code);
    }
    expect(outcomes).toEqual(['ok', 'ok', 'BAD_METADATA', 'BAD_CODE', 'BAD_CODE', 'BAD_CODE']);
  });

  test('works in a batch and in a schedule, which holds the code', async () => {
    const [code, absent] = [await upload(functionCode()), { version: functionCode().version }];
    const job = { name: './score.ts', start: 0, end: 1 };
    const schedule = await ask('PUT', '/v1/schedules/nightly', { cron: '@daily', job: { ...job, code } });
    expect(schedule).toMatchObject({ job: { code: { version: code.version } } });
    const jobs = [{ version: code.version }, absent].map((one) => ({ ...job, code: one }));
    const { results } = await ask('POST', '/v1/jobs/batch', { jobs });
    expect(results).toMatchObject([{ created: true }, { problem: { code: 'CODE_MISSING' } }]);
  });

  test('is refused while no node takes code, and one with a Master while the leader takes none', async () => {
    const [code, withMaster] = [await upload(functionCode()), await upload(typeCode({ overseen: true }))];
    cluster.node(0).takesCode = false;
    pen.join('w1');
    expect(await submit(code)).toMatchObject(refusal('CODE_DISABLED', 'no node'));
    pen.join('w2', [CODE_OFFER.name]);
    expect(await submit(withMaster)).toMatchObject(refusal('CODE_DISABLED', 'leader n1'));
    expect(await submit(code)).toMatchObject({ reason: null });
    pen.expire('w2');
    expect(await submit(code)).toMatchObject({ id: ID, reason: 'no worker takes sent code' });
  });
});

describe('a change of code', () => {
  test('runs what failed with the new version, and the proof names both', async () => {
    const [first, repaired] = [functionCode(), functionCode()];
    pen.join('w1', [CODE_OFFER.name]);
    const fields = { options: { maxAttempts: 1 } };
    await submit(await upload(first), fields);
    pen.complete(pen.grant(9));
    pen.fail(pen.grant(1), 9, 10);
    const { version } = repaired;
    expect(await ask('POST', `${JOB}/retry`, { code: { version } })).toMatchObject(refusal('CODE_MISSING'));
    expect(pen.job().failedPoints).toBe(1);
    expect(await ask('POST', `${JOB}/retry`, { code: await upload(repaired) })).toMatchObject({ code: { version } });
    pen.complete(pen.grant(1));
    expect((await ask('GET', `${JOB}/verify`)).versions).toEqual([
      { start: 0, end: 9, versions: [first.version] },
      { start: 9, end: 10, versions: [version] },
    ]);
    expect((await ask('GET', '/v1/audit?action=job')).audit).toMatchObject([
      { action: 'job retry --code', codeVersion: version },
      { action: 'job submit', codeVersion: first.version },
    ]);
    for (const repeated of [first.version, version]) {
      const job = { state: 'done', versions: [first.version, version] };
      expect(await submit({ version: repeated }, fields)).toMatchObject(job);
    }
    expect(await submit(await upload(functionCode()), fields)).toMatchObject(refusal('SPEC_CONFLICT'));
  });

  test('is refused, and resumes nothing, unless the job could have been submitted with that code', async () => {
    await submit(await upload(typeCode()), { metadata: { width: 1 }, options: { delivery: 'at-most-once' } });
    pen.submit({ id: jobId(2) });
    for (const id of [ID, jobId(2)]) pen.control('pause', id);
    const resume = async (archive: Archive, id = ID) =>
      ask('POST', `/v1/jobs/${id}/resume`, { code: await upload(archive) });
    expect(await resume(typeCode({ metadataSchema: { required: ['height'] } }))).toMatchObject(refusal('BAD_METADATA'));
    expect(await resume(typeCode({ deliveries: ['at-least-once'] }))).toMatchObject(refusal('BAD_OPTION'));
    expect(await resume(typeCode({ overseen: true, collects: 'in-order' }))).toMatchObject(refusal('WRONG_STATE'));
    expect(await resume(filesCode())).toMatchObject(refusal('BAD_CODE'));
    expect(await resume(typeCode(), jobId(2))).toMatchObject(refusal('BAD_CODE', 'installed'));
    expect(pen.job().state).toBe('paused');
    const fitting = typeCode();
    expect(await resume(fitting)).toMatchObject({ state: 'pending', code: { version: fitting.version } });
  });
});
