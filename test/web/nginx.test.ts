// @module-tag process
/**
 * The web page of real nodes, through nginx with the configuration of the docs. As on a server, nginx ends TLS and has
 * an account of its own.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { takePorts } from '../../chaos/ports.ts';
import { Certificates } from '../base/tls/certificates.ts';
import { startCluster, voters } from '../cluster/harness.ts';
import { AS_NOBODY, NOBODY_UID, needs } from '../support/needs.ts';
import { openBrowser } from './browser.ts';

const SAMPLE = resolve(import.meta.dirname, '../../docs/deployment/nginx.conf');

/** Starts nginx in front of one node, and returns its URL. */
async function startNginx(address: string): Promise<string> {
  const [port] = await takePorts(1);
  const certificates = new Certificates();
  certificates.make('proxy');
  const { cert, key } = certificates.pair('proxy');
  certificates.remove();
  const dir = mkdtempSync(join(tmpdir(), 'polaris-nginx-'));
  chownSync(dir, NOBODY_UID, NOBODY_UID);
  writeFileSync(join(dir, 'proxy.pem'), cert + key);
  const sample = readFileSync(SAMPLE, 'utf8')
    .replace('listen 80;', `listen 127.0.0.1:${port} ssl; ssl_certificate proxy.pem; ssl_certificate_key proxy.pem;`)
    .replaceAll(/10\.0\.0\.\d:7070/g, address);
  expect(sample).not.toMatch(/listen 80|10\.0\.0\./);
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${dir};`);
  const http = `http { access_log off; ${folders.join(' ')}\n${sample}}`;
  writeFileSync(join(dir, 'nginx.conf'), `daemon off; master_process off; pid ${dir}/pid; events {}\n${http}`);
  const [program, ...flags] = [...AS_NOBODY, 'nginx', '-p', dir, '-e', 'stderr', '-c', 'nginx.conf'];
  const child = spawn(program, flags, { stdio: ['ignore', 'ignore', 'inherit'] });
  const ended = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
    rmSync(dir, { recursive: true });
  });
  return `https://127.0.0.1:${port}`;
}

test(
  'behind nginx with TLS, the page works once it has a token',
  needs('chromium', 'nginx', 'second account'),
  async () => {
    const fixture = await startCluster(voters(1, ['n1']));
    const baseURL = await startNginx(fixture.cluster.address('n1'));
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    // The browser does not know the CA of the test.
    const page = await browser.newPage({ baseURL, ignoreHTTPSErrors: true });
    page.setDefaultTimeout(120_000);
    const click = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
    const fill = (name: RegExp, text: string): Promise<void> => page.getByRole('textbox', { name }).fill(text);
    await expect.poll(async () => (await page.request.get('/readyz').catch(() => null))?.status()).toBe(200);

    await page.goto('/#/submit');
    await page.getByRole('heading', { name: 'This node belongs to another account' }).waitFor();
    const { stdout: secret } = await fixture.polaris(['token', 'create', 'admin', '--role', 'admin']);
    await page.reload();
    await fill(/^Access token/, secret);
    await click('Continue');
    await fill(/^command/, 'case {point} in 23|24) echo "{point} is locked" >&2; exit 1;; esac; echo row {point}');
    expect(await page.context().cookies()).toMatchObject([{ secure: true, httpOnly: true }]);
    await fill(/^Start/, '20');
    await fill(/^End/, '26');
    await page.getByText('Speed, attempts and delivery').click();
    await fill(/^Attempts/, '1');
    await fill(/^Points of a task/, '6');
    await click('Submit');
    await page.getByRole('heading', { level: 1, name: / failed$/ }).waitFor();

    await click('Show the last lines');
    const output = page.getByRole('region', { name: 'Output' });
    for (const point of [23, 24]) {
      await expect.poll(() => output.textContent()).toMatch(new RegExp(`^${point}, .*\n${point} is locked$`, 'm'));
    }
    const [download] = await Promise.all([page.waitForEvent('download'), click('stdout')]);
    expect(readFileSync(await download.path(), 'utf8')).toBe('row 20\nrow 21\nrow 22\nrow 25\n');
    // This view does not poll, so it shows that nginx passes the open stream on.
    await page.getByRole('link', { name: 'Events' }).click();
    await page.getByText('job-finished').first().waitFor();
    await click('Sign out');
    await page.getByRole('textbox', { name: 'Access token' }).waitFor();
  },
);
