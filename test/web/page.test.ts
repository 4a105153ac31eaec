// @module-tag process
/**
 * The web page in a real Chromium, with a cluster of real processes: one of each for all tests, which build on each
 * other.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import axe from 'axe-core';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { FailuresJson } from '../../src/protocol/api/jobs.ts';
import { shareCluster, startCluster, voters, worker } from '../cluster/harness.ts';
import { needs } from '../support/needs.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { openBrowser } from './browser.ts';

describe('the web page', needs('chromium'), () => {
  // With more voters, a stall could start an election, which fails the request of a click.
  const fixture = shareCluster([...voters(1, ['n1']), worker('n2', 1), worker('n3', 1)]);
  let browser: Browser | null = null;
  let opened: Page | null = null;
  const errors: string[] = [];
  /** The address of a job with a result. */
  let resultPlace = '';
  const page = (): Page => must(opened, 'the browser is started before the first test');
  const file = (name: string): string => join(fixture().dir, name);

  beforeAll(async () => {
    await fixture().joined(...fixture().cluster.ids);
    browser = await openBrowser();
    opened = await browser.newPage({ baseURL: fixture().cluster.url('n1') });
    opened.setDefaultTimeout(120_000);
    // A violation of the Content-Security-Policy is one, too.
    opened.on('pageerror', ({ message }) => errors.push(message));
    opened.on('console', (message) => {
      if (message.type() === 'error' && !/Failed to load resource/.test(message.text())) errors.push(message.text());
    });
    // Tests are slow on a busy machine, and a screenshot of a running transition would differ.
    await opened.emulateMedia({ reducedMotion: 'reduce' });
  });
  afterAll(() => browser?.close());

  test('a first job is submitted from the first page', async () => {
    await page().goto('/workers');
    await page().getByRole('heading', { name: 'Workers' }).waitFor();
    await page().goto('/');
    await expect
      .poll(() => page().getByRole('heading', { level: 1 }).textContent())
      .toMatch(/^1 of 1 node, n1 leads; /);
    await page().getByRole('link', { name: 'Submit the first job' }).click();
    await page().getByRole('button', { name: 'Submit', exact: true }).click();
    await expect.poll(() => page().getByRole('alert').count()).toBe(3);
    // The page moves the focus in its next frame, which must not happen while a field is filled.
    await page().locator('[aria-invalid="true"]:focus').waitFor();
    const command = [
      `[ {start} -ne 50 ] || [ -e ${file('open')} ] || { echo "page {start} is locked" >&2; exit 1; }`,
      `while [ {start} -ge 100 ] && [ ! -e ${file('go')} ]; do sleep 0.1; done`,
      'PGPASSWORD=hunter2 true',
    ];
    await page()
      .getByRole('textbox', { name: /^command/ })
      .fill(command.join('\n'));
    await page()
      .getByRole('textbox', { name: /^Start/ })
      .fill('0');
    await page().getByRole('textbox', { name: /^End/ }).fill('200');
    await page()
      .getByRole('textbox', { name: /^Title/ })
      .fill('Unlock pages');
    await page().getByText('Speed, attempts and delivery').click();
    await page()
      .getByRole('textbox', { name: /^Attempts/ })
      .fill('1');
    await page()
      .getByRole('textbox', { name: /^Points of a task/ })
      .fill('10');
    await page().getByRole('button', { name: 'Submit', exact: true }).click();
    await page().getByRole('heading', { name: 'Unlock pages running' }).waitFor();
    await page().getByText('there seems to be a password in metadata.command').waitFor();
  });

  test('it moves while its tasks run, and the work of a killed node goes to another', async () => {
    const { cluster } = fixture();
    await page().getByText('45%', { exact: true }).waitFor();
    await page().getByText('page 50 is locked').first().waitFor();
    const id = new URL(page().url()).hash.slice('#/jobs/'.length);
    const { failed } = (await fixture().ask('GET', `/v1/jobs/${id}/failures`)).body as FailuresJson;
    // The output of the failed attempt is on the node that ran it, and the next test reads it.
    const killed = failed[0]?.worker === 'n3' ? 'n2' : 'n3';
    // A worker may hold a second task that waits for its slot.
    const tasks = page().getByRole('table').getByText(killed, { exact: true });
    await tasks.first().waitFor();
    await cluster.signal(killed, 'SIGKILL');
    await expect.poll(() => tasks.count()).toBe(0);
    await page().getByRole('link', { name: 'Home' }).click();
    await page()
      .getByRole('heading', { level: 1, name: /n1 leads; / })
      .waitFor();
  });

  test('the first page counts the voters that answer, and names one that is lost', nightly(), async () => {
    const { cluster } = await startCluster(voters(0));
    const tab = await must(browser, 'it is started').newPage();
    onTestFinished(() => tab.close());
    tab.setDefaultTimeout(120_000);
    tab.on('pageerror', ({ message }) => errors.push(message));
    await tab.emulateMedia({ reducedMotion: 'reduce' });
    await cluster.until('n1 to listen', () => cluster.status('n1'));
    await tab.goto(cluster.url('n1'));
    await tab.getByRole('heading', { level: 1, name: /^3 of 3 nodes, n\d leads; / }).waitFor();
    await cluster.signal('n3', 'SIGKILL');
    await tab.getByRole('heading', { level: 1, name: /^2 of 3 nodes, / }).waitFor();
    await tab.getByText(`n3 (${cluster.address('n3')}) has not answered since`).waitFor();
    expect(await violationsOn(tab, 'lost voter')).toEqual([]);
  });

  test('the last of three voters says that its running job does not advance', nightly(), async () => {
    const own = await startCluster(voters(1));
    const { cluster } = own;
    await own.joined(...cluster.ids);
    const metadata = { command: ['sleep', '0.2'], perPoint: true };
    const { id } = await own.submit({ name: 'exec', start: 0, end: 100_000, metadata });
    const tab = await must(browser, 'it is started').newPage();
    onTestFinished(() => tab.close());
    tab.setDefaultTimeout(120_000);
    await tab.goto(`${cluster.url('n3')}/#/jobs/${id}`);
    await tab.getByText('at this speed').waitFor();
    for (const node of ['n1', 'n2']) await cluster.signal(node, 'SIGKILL');
    await tab.reload();
    await tab.getByText('Nothing advances').waitFor();
    await tab.getByText('The bar as a table').waitFor();
    expect(await tab.locator('main').textContent()).not.toMatch(/at this speed|In progress \d/);
    expect(await violationsOn(tab, 'no leader')).toEqual([]);
  });

  test('a failed range shows its error and output, and a retry ends with every point covered', async () => {
    writeFileSync(file('go'), '');
    await page().getByRole('link', { name: 'Jobs', exact: true }).click();
    await page().getByRole('searchbox').waitFor();
    await page().keyboard.press('/');
    await page().keyboard.type('unlock');
    await page().waitForURL(/search=unlock/);
    await page().keyboard.press('Escape');
    await page().getByRole('link', { name: 'Unlock pages' }).waitFor();
    await page().keyboard.press('j');
    await page().keyboard.press('Enter');
    await page().getByRole('heading', { name: 'Unlock pages failed' }).waitFor();
    await page().getByRole('button', { name: 'Points 50:60' }).waitFor();
    await page().getByRole('button', { name: 'Output' }).click();
    await page().getByRole('region', { name: 'Output' }).getByText('page 50 is locked').waitFor();
    writeFileSync(file('open'), '');
    await page().getByRole('button', { name: 'Retry', exact: true }).click();
    await page().getByRole('heading', { name: 'Unlock pages done' }).waitFor();
    await page().getByText('Every point was worked: the range 0:200').waitFor();
    await page().getByRole('img', { name: 'Speed over time' }).waitFor();
    expect(errors).toEqual([]);
  });

  test('every view can be used by all readers, in light and dark', async () => {
    const jobPlace = new URL(page().url()).hash;
    writeFileSync(file('words.csv'), 'word,length\nnorth,5\nstar,4\n');
    await fixture().ask('PUT', '/v1/schedules/yearly', {
      cron: '0 0 29 2 *',
      job: { name: 'exec', start: 0, end: 1, metadata: { command: ['true'] } },
    });
    await fixture().polaris(['dataset', 'put', 'words', file('words.csv')]);
    const found: string[] = [];
    for (const place of [
      '#/',
      '#/jobs',
      jobPlace,
      '#/submit',
      '#/schedules',
      '#/streams',
      '#/workers',
      '#/cluster',
      '#/data',
      '#/events',
      '#/nowhere',
    ]) {
      await page().evaluate(`location.hash = ${JSON.stringify(place)}`);
      await page().locator('main h1').waitFor();
      found.push(...(await violationsOn(page(), place)));
    }
    expect(found).toEqual([]);
  });

  test('a saved job opens without a network', async () => {
    const id = (await fixture().polaris(['job', 'list', '-o', 'json'])).stdout;
    const [job] = (JSON.parse(id) as { readonly jobs?: readonly { readonly id: string }[] }).jobs ?? [];
    const saved = file('job.html');
    expect(await fixture().polaris(['job', 'report', must(job, 'there is a job').id, saved])).toMatchObject({
      exit: 0,
    });
    const requests: string[] = [];
    const note = (request: { url: () => string }): void => void requests.push(request.url());
    // The open page polls its node.
    await page().goto('about:blank');
    page().on('request', note);
    await page().goto(`file://${saved}`);
    await page().getByRole('heading', { name: 'Unlock pages done' }).waitFor();
    await page().getByText('Every point was worked').waitFor();
    page().off('request', note);
    expect(requests).toEqual([`file://${saved}`]);
    expect(await violationsOn(page(), 'report')).toEqual([]);
  });

  test('an uploaded file is tried, fails by its row, is acknowledged, and runs again with changes', async () => {
    const click = (name: string): Promise<void> => page().getByRole('button', { name, exact: true }).click();
    const command = page().getByRole('textbox', { name: /^command/ });
    await page().goto('/#/submit');
    await command.fill('[ {row.zip} != 007 ] && echo {row.name}');
    await page().getByLabel('stdout').selectOption('bytes');
    await page().getByLabel('Points', { exact: true }).selectOption('upload');
    await page()
      .getByLabel('File')
      .setInputFiles({ name: 'ids.csv', mimeType: 'text/csv', buffer: Buffer.from('1001\n1002\n') });
    await click('The first line is a row');
    await page().getByRole('cell', { name: '1001' }).waitFor();
    const buffer = Buffer.from('\uFEFFname;zip\r\n<b>Ann</b>;007\r\nBo;1.10\r\n');
    await page()
      .getByLabel(/^File/)
      .setInputFiles({ name: 'PEOPLE.CSV', mimeType: 'application/vnd.ms-excel', buffer });
    await page().getByRole('cell', { name: '1.10' }).waitFor();
    await page().getByText('Speed, attempts and delivery').click();
    await page().getByLabel('Attempts').fill('1');
    await click('Dry run');
    await page().getByRole('region', { name: 'Output' }).getByText('<b>Ann</b>').waitFor();
    await click('Submit');
    await page()
      .getByRole('heading', { name: /echo \{row.name\}.* failed$/ })
      .waitFor();
    await page().getByText('name <b>Ann</b>').waitFor();
    expect(await violationsOn(page(), 'failed rows')).toEqual([]);
    const jobPlace = page().url();
    await page().getByRole('link', { name: 'Home' }).click();
    await click('Acknowledge');
    await page().getByRole('button', { name: 'Acknowledge' }).waitFor({ state: 'detached' });
    await page().getByRole('heading', { name: 'Latest jobs' }).waitFor();
    await page()
      .getByRole('link', { name: /echo \{row.name\}.* failed/ })
      .waitFor();
    expect(await violationsOn(page(), 'latest jobs')).toEqual([]);
    await page().goto(jobPlace);
    await page().getByRole('link', { name: 'Run again with changes' }).click();
    await command.fill('echo {row.zip}');
    await click('Submit');
    await page().getByText('Every row was worked: all 2 rows of the input').waitFor();
    expect(await downloaded(page(), 'stdout')).toBe('007\n1.10\n');
    await click('Show the first rows');
    await page().getByRole('region', { name: 'Result' }).getByText('007 1.10').waitFor();
    resultPlace = page().url();
    await page().goto('/#/jobs');
    expect(await page().getByRole('row').filter({ hasText: 'dry run' }).textContent()).not.toMatch(/done|100%/);
    expect(errors).toEqual([]);
  });

  test('selected jobs are cancelled and deleted together, and one is deleted on its page', async () => {
    const job = { name: 'exec', start: 0, end: 1, metadata: { command: ['true'] }, labels: { batch: 'later' } };
    const data = { jobs: Array(3).fill({ ...job, options: { at: Date.UTC(2099, 0) } }) };
    expect((await page().request.post('/v1/jobs/batch', { data })).status()).toBe(200);
    const click = (name: string) => page().getByRole('button', { name, exact: true }).click();
    await page().goto('/#/jobs?label=batch%3Dlater');
    await page().getByLabel('Select all on this page').check();
    await click('Cancel 3 jobs');
    await click('Cancel permanently');
    await page().getByRole('button', { name: 'Delete 3 jobs', exact: true }).waitFor();
    expect(await violationsOn(page(), 'selected jobs')).toEqual([]);
    await page().getByRole('checkbox').last().uncheck();
    await click('Delete 2 jobs');
    await click('Delete permanently');
    await expect.poll(() => page().locator('a[data-row]').count()).toBe(1);
    await page().locator('a[data-row]').click();
    await click('Delete');
    await click('Delete permanently');
    await page().getByText('It was deleted').waitFor();
  });

  test('the page of a job names a doubt about its result', nightly(), async () => {
    const url = (await startCluster(voters(1, ['n1']))).cluster.url('n1');
    const work =
      'for await (const _ of task.points()) task.acknowledge(); await task.emit({ total: 2 }).catch(() => {});';
    mkdirSync(file('late'));
    writeFileSync(file('late/index.js'), `export class Client { async work(task) { ${work} } }`);
    const { id } = await new PolarisClient({ urls: [url] }).submit({ code: file('late'), start: 0, end: 1 });
    await page().goto(`${url}/#/jobs/${id}`);
    await page().getByText('Not verified: the result lacks rows').waitFor();
    await page().goto('/');
  });

  test('the page of a follower names the bottleneck of a job while it runs', nightly(), async () => {
    const own = await startCluster(voters(1));
    const { cluster } = own;
    await own.joined(...cluster.ids);
    const leader = await cluster.leader();
    const url = cluster.url(
      must(
        cluster.ids.find((id) => id !== leader && cluster.running(id)),
        'a follower runs',
      ),
    );
    const loop = 'for await (const _ of task.chunks(5000)) await new Promise((resolve) => setTimeout(resolve, 200));';
    mkdirSync(file('cut'));
    writeFileSync(
      file('cut/index.js'),
      `export class Client { static commitEvery = 100; async work(task) { ${loop} } }`,
    );
    const client = new PolarisClient({ urls: [url] });
    const { id } = await client.submit({ code: file('cut'), start: 0, end: 1e9 });
    await page().goto(`${url}/#/jobs/${id}`);
    const note = page().getByText('Chunks of 5000 points are cut to 100');
    await note.waitFor();
    await client.cancel(id);
    await note.waitFor({ state: 'detached' });
    await page().goto('/');
  });

  test('the page of a local run hides its secret, survives a reload, and says when the run has ended', async () => {
    const secret = `run-${'x'.repeat(43)}`;
    const tab = await must(browser, 'it is started').newPage();
    const paths: string[] = [];
    let isGone = false;
    await tab.route('**', (route) => {
      const url = route.request().url();
      paths.push(new URL(url).pathname);
      return isGone ? route.abort() : route.continue({ url: url.replace(`/${secret}/`, '/') });
    });
    await tab.goto(resultPlace.replace('/#', `/${secret}/#`));
    await tab.getByText('Every row was worked').waitFor();
    expect(tab.url()).toBe(resultPlace);
    await tab.reload();
    await tab.getByText('Every row was worked').waitFor();
    expect(paths.filter((path) => path.startsWith('/v1/'))).toEqual([]);
    isGone = true;
    await tab.evaluate("document.dispatchEvent(new Event('visibilitychange'))");
    await tab.getByText('The run has ended').waitFor();
    await tab.getByText('Every row was worked').waitFor();
    paths.length = 0;
    await tab.getByRole('link', { name: 'Workers' }).click();
    await tab.getByText('This cannot be shown.').waitFor();
    expect(paths.filter((path) => path !== '/web/icon.svg')).toEqual([]);
    await tab.close();
  });

  test('where the cluster has tokens, the page asks for one once and offers what its role allows', async () => {
    const create = async (name: string, role: string, ...flags: readonly string[]): Promise<string> =>
      (await fixture().polaris(['token', 'create', name, '--role', role, ...flags])).stdout.trim();
    writeFileSync(file('admin'), await create('root', 'admin'));
    const secret = await create('guest', 'read', '--token-file', file('admin'));
    await page().goto('/#/jobs');
    await page().reload();
    await page().getByRole('textbox', { name: 'Access token' }).fill(secret);
    expect(await violationsOn(page(), 'access')).toEqual([]);
    await page().getByRole('button', { name: 'Continue' }).click();
    await page().getByRole('link', { name: 'Unlock pages' }).click();
    await page().reload();
    await page().getByRole('heading', { name: 'Unlock pages done' }).waitFor();
    expect(await page().getByRole('link', { name: 'New job' }).count()).toBe(0);
    await page().goto(resultPlace);
    await page().getByLabel('with the input rows').check();
    expect(await downloaded(page(), 'CSV')).toContain('<b>Ann</b>,007');
    await page().getByRole('button', { name: 'Sign out' }).click();
    await page().getByRole('textbox', { name: 'Access token' }).waitFor();
    expect(errors).toEqual([]);
  });

  test.each(casesOfTier(['signs out', 'loses the token']))(
    'the next user sees nothing of one who %s, in any tab',
    async (end) => {
      const token = async (...words: readonly string[]): Promise<string> =>
        (await fixture().polaris(['token', ...words, '--token-file', file('admin')])).stdout.trim();
      const name = end.replaceAll(' ', '-');
      const first = await token('create', name, '--role', 'read');
      const next = await token('create', `after-${name}`, '--role', 'read', '--namespace', 'other');
      const context = await must(browser, 'it is started').newContext({ baseURL: fixture().cluster.url('n1') });
      onTestFinished(() => context.close());
      context.setDefaultTimeout(120_000);
      const [tab, other] = [await context.newPage(), await context.newPage()];
      const signIn = async (secret: string): Promise<void> => {
        await tab.getByRole('textbox', { name: 'Access token' }).fill(secret);
        await tab.getByRole('button', { name: 'Continue' }).click();
      };
      await tab.goto('/#/jobs');
      await signIn(first);
      await tab.getByRole('link', { name: 'Unlock pages' }).waitFor();
      await other.goto('/#/jobs');
      await other.getByRole('link', { name: 'Unlock pages' }).waitFor();
      // The list stays in the page's memory while another view is shown.
      await tab.getByRole('link', { name: 'Workers' }).click();
      await tab.getByRole('heading', { name: 'Workers' }).waitFor();

      const reloads = Promise.all([tab, other].map((one) => one.waitForEvent('load')));
      if (end === 'signs out') await tab.getByRole('button', { name: 'Sign out' }).click();
      else {
        await token('revoke', name);
        for (const one of [tab, other]) await one.evaluate('document.dispatchEvent(new Event("visibilitychange"))');
      }
      await reloads;
      await other.getByRole('textbox', { name: 'Access token' }).waitFor();
      // No answer replaces the list, so the view shows what the page has kept.
      await tab.route('**/v1/jobs*', () => {});
      await signIn(next);
      await tab.getByRole('button', { name: 'Sign out' }).waitFor();
      await tab.getByRole('link', { name: 'Jobs', exact: true }).click();
      await tab.getByRole('heading', { name: 'Jobs' }).waitFor();
      expect(await tab.content()).not.toContain('Unlock pages');
      expect(await tab.evaluate('localStorage.length + sessionStorage.length')).toBe(0);
    },
  );
});

async function downloaded(page: Page, name: string): Promise<string> {
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name, exact: true }).click(),
  ]);
  return readFileSync(await download.path(), 'utf8');
}

/** What keeps some readers from using the view: the rules of WCAG that a program can check. */
async function violationsOn(page: Page, place: string): Promise<readonly string[]> {
  const found: string[] = [];
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    // Only contrasts depend on the colour scheme.
    const rules = colorScheme === 'dark' ? ", { runOnly: ['color-contrast'] }" : '';
    // The word "Loading" fades in, and has no contrast meanwhile.
    const violations = await page.evaluate<readonly axe.Result[]>(
      `axe.run({ exclude: ['.loading'] }${rules}).then(({ violations }) => violations)`,
    );
    for (const { id, nodes } of violations) found.push(`${place} ${colorScheme}: ${id}: ${nodes[0]?.html}`);
  }
  return found;
}
