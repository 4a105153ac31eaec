// @module-tag process
/**
 * Single behaviours of the web page in a real Chromium. Each test has its own tab and mock node.
 */
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { failedOf, jobOf, lineOf, workerOf } from '../cli/fake-io.ts';
import { needs } from '../support/needs.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { openBrowser } from './browser.ts';
import { typeOf } from './forms.ts';
import { LARGE_JOB, largeAnswer } from './large-state.ts';
import { startMockNode } from './mock-node.ts';

/** The answers that differ from those of the large state, by their path after `/v1/`. */
type Routes = { readonly [path: string]: (query: URLSearchParams) => object | null };

/** The path of a running job with failed points, both in the API and in the page. */
const JOB = `jobs/${LARGE_JOB}`;

const usual = (path: string): object => must(largeAnswer(path, new URLSearchParams(), 0), `${path} is mocked`);
const jobIn = (state: JobJson['state']): JobJson => ({ ...(usual(JOB) as JobJson), state });
const button = (page: Page, name: string): Locator => page.getByRole('button', { name, exact: true });
const scrollOf = (page: Page): Promise<number> => page.evaluate<number>('scrollY');

describe('a view of the web page', needs('chromium'), () => {
  let browser: Browser | null = null;
  beforeAll(async () => {
    browser = await openBrowser();
  });
  afterAll(() => browser?.close());

  async function open(place: string, routes: Routes = {}): Promise<Page> {
    const node = await startMockNode((path, query, step) => {
      const route = routes[path];
      return route === undefined ? largeAnswer(path, query, step) : route(query);
    });
    const page = await must(browser, 'it is started').newPage();
    const errors: string[] = [];
    page.on('pageerror', ({ message }) => errors.push(message));
    page.setDefaultTimeout(120_000);
    onTestFinished(async () => {
      await page.close();
      await node.close();
      expect(errors).toEqual([]);
    });
    await page.goto(`${node.url}/#/${place}`);
    return page;
  }

  /** Clicks `first`, then its successor `second` after 200 ms and after a second. Returns the requests after each. */
  async function requestsOfClicks(page: Page, first: string, second: string): Promise<unknown> {
    await page.evaluate(`window.sent = [];
      const plainFetch = fetch;
      fetch = (path, options) => (options.method === 'POST' && sent.push(path.split('/').pop()), plainFetch(path, options));
      undefined`);
    const sent: string[] = [];
    for (const [atMs, name] of [
      [0, first],
      [200, second],
      [1_000, second],
    ] as const) {
      await page.evaluate(`void (performance.now = () => ${atMs})`);
      await button(page, name).click();
      sent.push(await page.evaluate<string>('sent.join()'));
    }
    return sent;
  }

  test('a double click on Pause does not resume, and a later click does', async () => {
    let job = jobIn('running');
    const page = await open(JOB, { [JOB]: () => job, [`${JOB}/pause`]: () => (job = jobIn('paused')) });
    expect(await requestsOfClicks(page, 'Pause', 'Resume')).toEqual(['pause', 'pause', 'pause,resume']);
  });

  test('a double click on Drain does not undo it', nightly(), async () => {
    let worker = workerOf();
    const page = await open('workers', {
      workers: () => ({ workers: [worker], next: null }),
      'workers/w1/drain': () => (worker = workerOf({ draining: true })),
    });
    expect(await requestsOfClicks(page, 'Drain', 'Use again')).toEqual(['drain', 'drain', 'drain,drain']);
  });

  test('each line of the output stands under its own point', async () => {
    const line = (point: number, text: string) => lineOf(text, { start: point, end: point + 1 });
    const page = await open(JOB, { [`${JOB}/logs`]: () => [line(23, 'a'), line(23, 'b'), line(24, 'c')] });
    await button(page, 'Show the last lines').click();
    expect(await page.getByRole('region', { name: 'Output' }).textContent()).toBe(
      '23, attempt 1 on n1\na\nb\n24, attempt 1 on n1\nc\n',
    );
  });

  test.each(
    casesOfTier([
      ['a job', JOB, /at this speed.*In progress\s+[\d,]+ tasks/s, /at this speed|\d tasks|\d in progress/],
      ['the list of jobs', 'jobs', / left/, / left|\/s\b/],
      ['Home', '', / left/, / left/],
    ]),
  )('without a leader, %s has a note instead of speeds and tasks', async (_, place, moving, outdated) => {
    let leader: string | null = 'n2';
    const page = await open(place, { cluster: () => ({ ...usual('cluster'), leader }) });
    const text = (): Promise<string | null> => page.locator('main').textContent();
    await expect.poll(text).toMatch(moving);
    leader = null;
    await page.getByText('Nothing advances').waitFor();
    expect(await text()).not.toMatch(outdated);
    leader = 'n1';
    await expect.poll(text).toMatch(moving);
    expect(await text()).not.toContain('Nothing advances');
  });

  test('Home follows the first error of a job that is retried elsewhere', async () => {
    let failed = [failedOf(23, 24, 'locked')];
    const page = await open('', { [`${JOB}/failures`]: () => ({ failed, uncertain: [] }) });
    await page.getByText('first error: locked').waitFor();
    failed = [failedOf(24, 25, 'missing')];
    await page.getByText('first error: missing').waitFor();
  });

  test('an open result gets the rows of a retry that leaves it incomplete', async () => {
    const rows = [{ word: 'north' }];
    const page = await open(JOB, {
      [JOB]: () => jobIn('failed'),
      [`${JOB}/result/info`]: () => ({ complete: false, rows: rows.length, bytes: 100 * rows.length }),
      [`${JOB}/result`]: () => rows,
      [`${JOB}/retry`]: () => {
        rows.push({ word: 'star' });
        return jobIn('failed');
      },
    });
    await button(page, 'Show the first rows').click();
    await page.getByRole('cell', { name: 'north' }).waitFor();
    await button(page, 'Retry').first().click();
    await page.getByRole('cell', { name: 'star' }).waitFor();
  });

  test.each([
    ['echo {start}', 'bytes', 'bytes'],
    ['["echo", "{start}"]', 'log', undefined],
  ])('the form names the stdout that %s gets by default: %s', async (command, named, sent) => {
    const page = await open('submit', { 'job-types': () => ({ jobTypes: [typeOf('exec')] }) });
    await page.getByRole('textbox', { name: /^command/ }).fill(command);
    await page.getByRole('textbox', { name: /^Start/ }).fill('0');
    await page.getByRole('textbox', { name: /^End/ }).fill('2');
    const field = page.locator('.field', { has: page.getByLabel('stdout') });
    expect((await field.textContent())?.match(/default(: [a-z]+?(?=log))?/g)).toEqual([`default: ${named}`]);
    const [request] = await Promise.all([
      page.waitForRequest((one) => one.method() === 'POST'),
      button(page, 'Submit').click(),
    ]);
    expect(request.postDataJSON().metadata.stdout).toBe(sent);
  });

  test.each([
    ['failed', true],
    ['cancelled', false],
  ] as const)('a %s job with failed points offers a retry: %s', async (state, isOffered) => {
    const page = await open(JOB, { [JOB]: () => jobIn(state) });
    await button(page, 'Output').first().waitFor();
    const counts = [await button(page, 'Retry what failed').count(), await button(page, 'Retry').count()];
    expect(counts.map((count) => count > 0)).toEqual([isOffered, isOffered]);
  });

  test('the filter boxes follow "Show all jobs", Back, and a click on a label', async () => {
    const page = await open('jobs', {
      jobs: (query) => (query.has('search') ? { jobs: [], next: null } : usual('jobs')),
    });
    const search = page.getByRole('searchbox');
    await search.fill('nothing');
    await page.getByRole('link', { name: 'Show all jobs' }).click();
    await expect.poll(() => search.inputValue()).toBe('');
    await page.goBack();
    await expect.poll(() => search.inputValue()).toBe('nothing');
    await page.goForward();
    await page.getByRole('link', { name: 'team=core' }).first().click();
    await expect.poll(() => page.getByLabel('Label', { exact: true }).inputValue()).toBe('team=core');
  });

  test('filters that are changed at once all apply', async () => {
    const page = await open('jobs');
    await page.getByRole('searchbox').waitFor();
    // One script makes all changes, so that even a slow machine makes them within the delay for typing.
    await page.evaluate(`(async () => {
      const type = async (label, value) => {
        const box = document.querySelector('[aria-label="' + label + '"]');
        box.value = value;
        box.dispatchEvent(new Event('input'));
      };
      await type('Search jobs', 'news');
      await type('Label', 'team=core');
      await document.querySelector('.chips button').click();
      await type('Search jobs', 'newsletter');
    })()`);
    await page.waitForURL(/newsletter/);
    expect(new URL(page.url()).hash).toBe('#/jobs?search=newsletter&label=team%3Dcore&state=running');
  });

  test('the label filter reads labels as the form writes them, and a link keeps the comma of a value', async () => {
    let labels: readonly string[] = [];
    const page = await open('jobs', {
      jobs: (query) => {
        labels = query.getAll('label');
        return { jobs: [jobOf({ labels: { city: 'Rome, Italy' } })], next: null };
      },
    });
    await page.getByLabel('Label', { exact: true }).fill('team=growth, region=eu');
    await expect.poll(() => labels).toEqual(['team=growth', 'region=eu']);
    await page.getByRole('link', { name: 'Rome' }).click();
    await expect.poll(() => labels).toEqual(['city=Rome, Italy']);
  });

  test('a job opens at its top, and Back returns to its place in the list', async () => {
    const page = await open('jobs');
    const link = page.getByRole('link', { name: 'Newsletter 44', exact: true });
    await link.scrollIntoViewIfNeeded();
    const place = await scrollOf(page);
    expect(place).toBeGreaterThan(1_000);
    await link.click();
    await page.getByText('The bar as a table').waitFor();
    expect(await scrollOf(page)).toBe(0);
    await page.evaluate('scrollTo(0, document.body.scrollHeight)');
    const placeInJob = await scrollOf(page);
    await page.goBack();
    await expect.poll(() => scrollOf(page)).toBe(place);
    // The page of a job grows after it is shown, when its map is there.
    await page.goForward();
    await expect.poll(() => scrollOf(page)).toBe(placeInJob);
  });

  test('a click on the last of many datasets shows its rows, and an address runs no other SQL', async () => {
    const stored = { handle: { rows: 1, bytes: 100 }, putAt: '2026-01-01T00:00:00.000Z', expiresAt: null };
    const datasets = Array.from({ length: 35 }, (_, at) => ({ name: `set-${at + 1}`, ...stored }));
    const page = await open('data?dataset=unknown', {
      datasets: () => ({ datasets, next: null }),
      query: () => [{ word: 'north' }],
    });
    const queries: unknown[] = [];
    page.on('request', (request) => request.method() === 'POST' && queries.push(request.postDataJSON()));
    const cell = page.getByRole('cell', { name: 'north' });
    for (let clicks = 0; clicks < 2; clicks++) {
      await page.getByRole('link', { name: 'set-35' }).click();
      await cell.waitFor();
      await expect.poll(() => scrollOf(page)).toBe(0);
    }
    expect((await cell.boundingBox())?.y).toBeLessThan(page.viewportSize()?.height ?? 0);
    expect(queries).toEqual([{ sql: 'SELECT * FROM "set-35" LIMIT 100' }]);
  });
});
