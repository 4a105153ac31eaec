/**
 * `npm run screenshots`: renews the picture of README.md, from a cluster of real processes.
 */
import '../support/no-cloud.ts';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LocalCluster } from '../../chaos/cluster.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { openBrowser } from './browser.ts';

const IMAGES = join(PACKAGE_DIR, 'docs/images');
const NODES = ['n1', 'n2', 'n3'];
const SIZE = { width: 1_200, height: 860 };

/** Tasks in the middle of the range take longer, and the database refuses some. */
const BACKFILL = `
  task=$(($1 / 10000))
  case $task in 23|24|51) echo "UPDATE users SET email = lower(email) WHERE id >= $1" ; echo "FATAL: sorry, too many clients already" >&2; exit 1;; esac
  [ $task -gt 35 ] && [ $task -lt 50 ] && sleep 2
  sleep 1`;

const dir = mkdtempSync(join(tmpdir(), 'polaris-screenshots-'));
mkdirSync(IMAGES, { recursive: true });
writeFileSync(join(dir, 'lower-emails'), `#!/bin/sh\n${BACKFILL}\n`, { mode: 0o755 });
const cluster = await LocalCluster.create({ dir, nodes: NODES.map((id) => ({ id, role: 'voter', slots: 3 })) });
const browser = await openBrowser();
try {
  cluster.start();
  await cluster.leader();
  const url = cluster.url('n1');
  const client = new PolarisClient({ urls: [url] });
  const page = await browser.newPage({ viewport: SIZE, baseURL: url });
  await page.goto('/');
  const job = await client.submit({
    name: 'exec',
    title: 'E-mail addresses in lower case',
    labels: { team: 'growth', kind: 'backfill' },
    start: 0,
    end: 1_000_000,
    metadata: { command: ['./lower-emails', '{start}', '{end}'], cwd: dir },
    options: { taskSize: 10_000, maxAttempts: 1, tolerate: '10%' },
  });
  await cluster.until('half of the job', async () => {
    const { progress } = await client.show(job.id);
    return progress.done > 0.5 * progress.total || null;
  });

  await page.goto(`/#/jobs/${job.id}`);
  await page.locator('main h1').first().waitFor();
  // The speed of the last second, and the bar at its full width.
  await page.waitForTimeout(1_500);
  await page.screenshot({ path: join(IMAGES, 'job.png') });
} finally {
  await browser.close();
  await cluster.stop();
  rmSync(dir, { recursive: true, force: true });
}
