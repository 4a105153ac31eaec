import { afterEach, expect, test, vi } from 'vitest';
import { blockList } from '../../../src/base/outbound/addresses.ts';
import { ClusterAddresses } from '../../../src/base/outbound/cluster-addresses.ts';

const NAMES: Readonly<Record<string, readonly string[]>> = {
  'n2.test': ['10.0.0.2'],
  'alias.test': ['10.0.0.9', '10.0.0.2'],
  'cloud.test': ['169.254.169.254'],
};
const NODES = ['n2.test:7070', 'down.test:7070', '[fd00::3]:7070', '127.0.0.1:7071', 'slow.test:7072', 'http'];

/** Connects nowhere, and asks no real resolver. */
function check(url: string, allow: readonly string[] = []): Promise<unknown> {
  const resolve = async (name: string): Promise<readonly string[]> =>
    name === 'slow.test' ? new Promise(() => {}) : (NAMES[name] ?? Promise.reject(new Error('ENOTFOUND')));
  const local = { allowed: blockList(allow), nodePort: 7070, own: ['10.0.0.1'] };
  return new ClusterAddresses(() => NODES, resolve).check(new URL(url), local).then(() => 'allowed', String);
}

afterEach(() => void vi.useRealTimers());

test.each([
  ['http://10.0.0.1:7070', /the Polaris node itself/],
  ['http://10.0.0.2:7070', /a node of the cluster/],
  ['http://alias.test:7070', /a node of the cluster/],
  ['http://[::ffff:10.0.0.2]:7070', /a node of the cluster/],
  ['http://[fd00:0::3]:7070', /a node of the cluster/],
  ['http://10.0.0.1:7071', /a node of the cluster/],
  ['http://0x7f.9:7071', /a node of the cluster/],
  ['https://cloud.test', /metadata service/],
  ['http://n2.test:9090', /allowed/],
  ['http://10.0.0.9:7070', /allowed/],
  ['http://known-to-the-proxy.test', /allowed/],
])('%s: %s', async (url, result) => {
  expect(await check(url)).toMatch(result);
});

test('the operator may allow a node', async () => {
  expect(await check('http://n2.test:7070', ['10.0.0.2'])).toBe('allowed');
});

test('a slow name of a hook is left to the connection, and a slow name of a node closes its port', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const results = Promise.all([check('http://slow.test'), check('http://10.0.0.9:7072')]);
  await vi.runAllTimersAsync();
  expect(await results).toEqual(['allowed', expect.stringContaining('the port 7072 are not resolved yet')]);
});
