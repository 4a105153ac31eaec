/**
 * The web page with the largest state that it must stay smooth with: while the pointer moves over the range of a job,
 * and while lists scroll, every frame has something to draw.
 */
import type { Page } from 'playwright-core';
import { isMissing } from '../../support/needs.ts';
import { openBrowser } from '../../web/browser.ts';
import { frameTimes } from '../../web/frame-times.ts';
import { LARGE_JOB, largeAnswer } from '../../web/large-state.ts';
import { startMockNode } from '../../web/mock-node.ts';
import { type Benchmark, median, type Session } from '../benchmark.ts';

/** Several answers of the node arrive meanwhile. */
const STEPS = 80;

async function start(): Promise<Session> {
  const node = await startMockNode(largeAnswer);
  const browser = await openBrowser();
  const page = await browser.newPage({ baseURL: node.url, viewport: { width: 1_280, height: 900 } });
  return {
    sample: async () => {
      const medians: number[] = [];
      for (const [place, use] of [
        [`/#/jobs/${LARGE_JOB}`, movePointer],
        ['/#/jobs', scroll],
        ['/#/workers', scroll],
      ] as const) {
        await page.goto(place);
        await page.locator('main .list').first().waitFor();
        medians.push(median(await frameTimes(browser, page, () => use(page))));
      }
      return Math.max(...medians);
    },
    close: async () => {
      await browser.close();
      await node.close();
    },
  };
}

async function movePointer(page: Page): Promise<void> {
  const box = await page.locator('canvas').boundingBox();
  if (box === null) throw new Error('the page shows no range');
  for (let step = 0; step < STEPS; step++) {
    await page.mouse.move(box.x + (step / STEPS) * box.width, box.y + box.height / 2);
    await page.waitForTimeout(16);
  }
}

async function scroll(page: Page): Promise<void> {
  for (let step = 0; step < STEPS; step++) {
    await page.mouse.wheel(0, step < STEPS / 2 ? 40 : -40);
    await page.waitForTimeout(16);
  }
}

export const benchmark: Benchmark = {
  title:
    'Web page: main-thread time per frame, with a job of 10⁹ points (20,000 open and 1,000 failed ranges), 10,000 jobs, 100 workers',
  unit: 'ms',
  goal: ['at-most', 16],
  polaris: {
    name: 'Polaris',
    missing: async () => (isMissing('chromium') ? 'there is no chromium' : null),
    open: start,
  },
  peer: null,
};
