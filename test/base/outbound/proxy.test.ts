import { describe, expect, test } from 'vitest';
import { proxyFor } from '../../../src/base/outbound/proxy.ts';

describe('a proxy', () => {
  const environment = {
    HTTP_PROXY: 'http://me:pa%20ss@proxy:3128',
    https_proxy: 'secure:1',
    NO_PROXY: 'crm, .example.com,10.0.0.0/8,b.org:81',
  };
  const hostFor = (url: string) => proxyFor(new URL(url), environment)?.host ?? null;

  test('is that of the scheme, with its user', () => {
    expect(proxyFor(new URL('http://a.org'), environment)).toEqual({
      ...{ host: 'proxy', port: 3128, authorization: `Basic ${Buffer.from('me:pa ss').toString('base64')}` },
    });
    expect(hostFor('https://a.org')).toBe('secure');
  });

  test.each([
    ...['http://crm/', 'http://a.example.com/', 'http://example.com/', 'http://10.2.3.4/', 'http://b.org:81/'],
    ...['http://localhost:1/', 'http://127.0.0.1/', 'http://[::1]/'],
  ])('is not used for %s', (url) => expect(hostFor(url)).toBeNull());

  test.each(['http://crm2/', 'http://badexample.com/', 'http://11.2.3.4/', 'http://b.org/'])(
    'is used for %s',
    (url) => {
      expect(hostFor(url)).toBe('proxy');
    },
  );
});
