/** What the webhook of a job receives. */

import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { beforeEach, expect, test } from 'vitest';
import { PROTOCOL } from '../../../src/base/protocol.ts';
import { reportOf } from '../../../src/leader/masters/job-report.ts';
import { noticeBody, noticeText } from '../../../src/leader/masters/notice-text.ts';
import { createHookClient } from '../../../src/node/system-hook-client.ts';
import { DOUBT_KINDS } from '../../../src/state/model/doubts.ts';
import { NOTICE_FORMATS, type NoticeFormat } from '../../../src/state/model/job-types.ts';
import { jobId, Pen, specOf } from '../../state/fixtures.ts';

let pen: Pen;
beforeEach(() => {
  pen = new Pen();
  pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
  pen.join();
});

function submit(title: string | null, options: object = {}, end = 2_000): void {
  const spec = specOf({ end, options: { maxAttempts: 1, ...options } });
  pen.apply({ kind: 'submit-job', stamp: null, spec, annotations: { title, labels: { team: 'growth' } } });
}

const sentence = () => noticeText(pen.job(), reportOf(pen.job()));

test('a job that is done', () => {
  submit('Welcome mail');
  const epoch = pen.grant(2_000);
  pen.at += 3_725_000;
  pen.complete(epoch);
  expect(sentence()).toBe('Welcome mail (mail) is done after 1h 2m: all 2,000 points are done.');
});

test('a job with failed points names the first ranges, and the command for all', () => {
  submit(null);
  for (const at of [10, 20, 30, 40]) {
    const epoch = pen.grant(at === 40 ? 1_970 : 10);
    const { start, end } = pen.table.task(epoch) ?? { start: 0, end: 0 };
    pen.fail(epoch, start, at === 40 ? end : start + 1);
  }
  while (pen.job().state === 'running') {
    const [tried] = pen.job().tried;
    const epoch = pen.grant(2_000, { retry: tried?.start ?? null });
    const { start, end } = pen.table.task(epoch) ?? { start: 0, end: 0 };
    if (start === 0 && end === 1) pen.fail(epoch, 0, 1);
    else pen.complete(epoch);
  }
  expect(sentence()).toMatch(
    /^mail 00000000 has failed after 0s: [\d,]+ of 2,000 points are done, [\d,]+ failed: 0.*\. List them with: polaris job failures 00000000-/,
  );
});

test('a cancelled job that never began', () => {
  submit('Welcome mail');
  pen.control('cancel');
  expect(sentence()).toBe('Welcome mail (mail) was cancelled: 0 of 2,000 points are done.');
});

test.each([
  ['slack', { text: 'a &lt;!channel&gt; &amp; *b* @all (mail) was cancelled: 0 of 2,000 points are done.' }],
  ['mattermost', { text: 'a \\<!channel\\> & \\*b\\* @\u200ball (mail) was cancelled: 0 of 2,000 points are done.' }],
  [
    'discord',
    {
      content: 'a \\<!channel\\> & \\*b\\* @all (mail) was cancelled: 0 of 2,000 points are done.',
      allowed_mentions: { parse: [] },
    },
  ],
] as const)('a title has no effect in %s but its text', (onDoneFormat, body) => {
  submit('a <!channel> & *b* @all', { onDoneFormat });
  pen.control('cancel');
  expect(JSON.parse(noticeBody(pen.job(), reportOf(pen.job())).body)).toEqual(body);
});

/** What the documentation of each service asks for. */
const TAKES: { readonly [F in NoticeFormat]: (body: string) => boolean } = {
  json: (body) => JSON.parse(body).state === 'cancelled' && JSON.parse(body).labels.team === 'growth',
  slack: (body) => typeof JSON.parse(body).text === 'string',
  mattermost: (body) => typeof JSON.parse(body).text === 'string',
  discord: (body) => JSON.parse(body).content.length <= 2_000,
  teams(body) {
    const { type, attachments } = JSON.parse(body);
    const [{ contentType, content }] = attachments;
    const isCard = contentType === 'application/vnd.microsoft.card.adaptive' && content.type === 'AdaptiveCard';
    return type === 'message' && isCard && content.body[0].text.startsWith('Welcome mail');
  },
  text: (body) => body.startsWith('Welcome mail (mail) was cancelled'),
};

test.each(NOTICE_FORMATS)('a server that checks the format accepts %s', async (onDoneFormat) => {
  const types: (string | undefined)[] = [];
  const server = createServer(async (request, response) => {
    types.push(request.headers['content-type']);
    response.writeHead(TAKES[onDoneFormat](await text(request)) ? 204 : 400).end();
  });
  await new Promise<void>((done) => void server.listen(0, '127.0.0.1', done));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  submit('Welcome mail', { onDone: url, onDoneFormat });
  pen.control('cancel', jobId(1));
  const { contentType, body } = noticeBody(pen.job(), reportOf(pen.job()));
  const request = {
    namespace: 'default',
    method: 'POST',
    url,
    headers: { 'content-type': contentType },
    body,
  } as const;
  const answer = await new Promise((done) => createHookClient().fetch(request, done));
  server.closeAllConnections();
  server.close();
  expect(answer).toMatchObject({ kind: 'answered', status: 204 });
  expect(types).toEqual([onDoneFormat === 'text' ? 'text/plain; charset=utf-8' : 'application/json']);
});

test('a notice has the doubts of its job, without passwords and within the size of a chat message', () => {
  submit('Mail');
  const texts = ['postgres://app:hunter2@db is gone', ...Array(4).fill('*'.repeat(400))];
  for (const [at, text] of texts.entries())
    pen.apply({ kind: 'doubt-job', job: jobId(1), doubt: { kind: DOUBT_KINDS[at]!, text } });
  pen.complete(pen.grant(2_000));
  const { body } = noticeBody(pen.job(), reportOf(pen.job()));
  const { doubts, warnings, text } = JSON.parse(body);
  expect([doubts?.length, warnings?.length, body.includes('hunter2')]).toEqual([5, 4, false]);
  expect(text).toMatch(/all 2,000 points are done; but postgres:.* is gone; but .*…\.$/);
  expect(text.length).toBeLessThan(1_000);
});
