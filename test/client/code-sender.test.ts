/** Requests with code: when its content is uploaded, and how answers are checked. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { ERRORS, type ErrorCode } from '../../src/base/errors.ts';
import type { CodeReport } from '../../src/client/code/code-source.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { readArchive } from '../../src/jobtype/code/archive-reader.ts';
import { CODE_UPLOADS_MAX } from '../../src/protocol/api/code.ts';
import { named, project } from './code-project.ts';

interface Body {
  readonly id?: string;
  readonly code?: { readonly version: string; readonly upload?: string };
  readonly job?: Body;
  readonly jobs?: readonly Body[];
}

const problem = (code: ErrorCode, detail = ''): object => ({ code, detail, status: ERRORS[code].status });

/** A node that stores uploads, and answers other requests as the test says. */
async function scripted(answer: (body: Body) => object): Promise<{ client: PolarisClient; requests: string[] }> {
  const requests: string[] = [];
  const server = createServer(async (request, response) => {
    const bytes = await buffer(request);
    const isUpload = request.url?.startsWith('/v1/code/') === true;
    requests.push(isUpload ? 'upload' : request.method === 'GET' ? 'show' : 'request');
    const json = isUpload
      ? { version: readArchive(bytes).version, upload: 'stored' }
      : answer(JSON.parse(bytes.toString() || '{}'));
    response.writeHead('status' in json ? Number(json.status) : 200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(json));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  const urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  return { client: new PolarisClient({ urls }), requests };
}

const execJob = () => ({ name: 'exec', code: project({ 'tag.sh': 'true' }), start: 0, end: 1 });

test('content is uploaded only when the cluster lacks the version, and the job keeps its id', async () => {
  const held = new Set<string>();
  const ids: unknown[] = [];
  const { client, requests } = await scripted(({ id, code, job }) => {
    const { version = '', upload } = code ?? job?.code ?? {};
    ids.push(id);
    if (upload !== undefined) held.add(version);
    return held.has(version) ? { id } : problem('CODE_MISSING');
  });
  const reports: CodeReport[] = [];
  const onCode = (report: CodeReport): void => void reports.push(report);
  await client.submit(execJob(), { onCode });
  await client.putSchedule('nightly', { cron: '0 3 * * *', job: execJob() }, { onCode });
  expect(requests).toEqual(['request', 'upload', 'request', 'request']);
  expect(ids[1]).toBe(ids[0]);
  expect(reports).toEqual([true, false].map((sent) => ({ version: [...held][0], files: 1, bytes: 4, sent })));
});

test('uploads that keep getting lost are bounded', async () => {
  const { client, requests } = await scripted(() => problem('CODE_MISSING'));
  await expect(client.submit(execJob())).rejects.toMatchObject({ code: 'CODE_MISSING' });
  expect(requests.filter((one) => one === 'upload')).toHaveLength(CODE_UPLOADS_MAX);
});

test('a batch uploads shared code once, and keeps the order and the first results of its jobs', async () => {
  const { client, requests } = await scripted(({ jobs = [] }) => ({
    results: jobs.map(({ id, code }) => {
      const created = code === undefined || code.upload !== undefined;
      return { id, created, problem: created ? null : problem('CODE_MISSING') };
    }),
  }));
  const job = execJob();
  const results = await client.submitBatch([
    { ...job, id: 'a' },
    { name: 'mail', id: 'b' },
    { ...job, id: 'c' },
  ]);
  expect(results).toEqual(['a', 'b', 'c'].map((id) => ({ id, created: true, error: null })));
  expect(requests).toEqual(['request', 'upload', 'request']);
});

test('a retry or resume that has not changed the code does not pass for one', async () => {
  const { client } = await scripted(() => ({ id: 'a', name: 'exec', state: 'running', code: { version: 'old' } }));
  const code = project(named('tag.sh'));
  await expect(client.resume('a', { code })).rejects.toThrow('its code was not changed');
  await expect(client.retry('a', { code })).rejects.toThrow('its code was not changed');
});

test('a function in the place of a path is an error that says what to do', async () => {
  const { client } = await scripted(() => problem('BAD_REQUEST', 'no request is sent'));
  await expect(client.submit({ code: (() => 1) as never })).rejects.toThrow('the file that exports it');
});

test('the refusal of plain values by a node of 0.7.0 names the cause', { tags: 'process' }, async () => {
  const { client } = await scripted(() => problem('BAD_REQUEST', 'the body has unknown fields: "edition"'));
  const code = project({ 'index.js': 'export class Client { async work() {} }' }, 'probe');
  await expect(client.submit({ code, input: 'rows' })).rejects.toThrow(
    'runs 0.7.0, which would give this job type other values',
  );
});
