/** Each request that stores metadata warns of a password in it. */
import { expect, onTestFinished, test } from 'vitest';
import { withoutPasswords } from '../../src/base/text/passwords.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { passwordWarnings } from '../../src/http/jobs/submit-warnings.ts';
import { FakeNode, listen, serverOf } from './fake-node.ts';

const job = (password: string) => ({ name: 'mail', start: 0, end: 10, metadata: { db: { password } } });
const WARNING =
  /^there seems to be a password in metadata\.db\.password\. .*\{secret\.NAME\}: docs\/cluster\/access\.md#secrets$/;

test.each([
  ['hunter2', [expect.stringMatching(WARNING)]],
  ['{secret.db}', undefined],
])('the warnings for the password %s', async (password, warnings) => {
  const node = new FakeNode();
  node.types = node.types.map((type) => ({ ...type, metadataSchema: null, settable: ['db'] }));
  const app = serverOf(node);
  onTestFinished(() => app.close());
  const answer = async (method: 'POST' | 'PUT' | 'PATCH', url: string, payload: object) => {
    const response = await app.inject({ method, url, payload });
    expect(response.statusCode).toBeLessThan(300);
    return response.json();
  };
  expect((await answer('POST', '/v1/jobs/batch', { jobs: [job(password)] })).results[0].warnings).toEqual(warnings);
  const submitted = await answer('POST', '/v1/jobs', job(password));
  expect(submitted.warnings).toEqual(warnings);
  const { metadata } = job(password);
  expect((await answer('PATCH', `/v1/jobs/${submitted.id}`, { metadata })).warnings).toEqual(warnings);
  expect((await answer('PUT', '/v1/schedules/a', { cron: '@daily', job: job(password) })).warnings).toEqual(warnings);
});

test('one warning names the first fields, also of options, and is not masked itself', () => {
  const env = { A_TOKEN: 'hunter2', B_TOKEN: 'hunter2', C_TOKEN: 'hunter2' };
  const [warning = ''] = passwordWarnings({}, { metadata: { env }, options: { onDone: 'https://a/?token=hunter2' } });
  expect(warning).toContain('metadata.env.A_TOKEN, metadata.env.B_TOKEN, metadata.env.C_TOKEN and 1 more.');
  expect(withoutPasswords(warning)).toBe(warning);
});

test('the SDK passes each warning on, once for a batch', async () => {
  const app = serverOf(new FakeNode());
  onTestFinished(() => app.close());
  const warnings: string[] = [];
  const client = new PolarisClient({ urls: [`http://${await listen(app)}`], onWarning: (text) => warnings.push(text) });
  await client.submit(job('hunter2'));
  await client.submitBatch([job('hunter2'), job('hunter2')]);
  await client.putSchedule('a', { cron: '@daily', job: job('hunter2') });
  expect(warnings).toEqual(Array(3).fill(expect.stringMatching(WARNING)));
});
