import { networkInterfaces } from 'node:os';
import { describe, expect, test } from 'vitest';
import { blockList, plainAddress, refusalOf } from '../../../src/base/outbound/addresses.ts';
import { checkAddress, lookupFor, RefusedAddress } from '../../../src/base/outbound/exchange.ts';

describe('an address', () => {
  const rules = { allowed: blockList(['169.254.170.2']), nodePort: 7070, own: ['10.1.2.3', 'fd00::7'] };

  test.each([
    ...['169.254.169.254', 'fe80::1', 'fe80::1%eth0', 'fd00:ec2::254', '100.100.100.200', '168.63.129.16'],
    ...['::ffff:169.254.169.254', '::ffff:a9fe:a9fe', '64:ff9b::a9fe:a9fe'],
  ])('of a metadata service is refused: %s', (address) => {
    expect(refusalOf(address, 80, rules)).toMatch(/metadata service/);
  });

  test.each(['127.0.0.1', '127.8.8.8', '0.0.0.0', '::1', '::', '::ffff:127.0.0.1', '10.1.2.3', 'fd00::7'])(
    'of the node itself is refused, and other ports are not: %s',
    (address) => {
      expect(refusalOf(address, 7070, rules)).toMatch(/the Polaris node itself/);
      expect(refusalOf(address, 8080, rules)).toBeNull();
    },
  );

  test('that the operator allows, and any other one, may be called', () => {
    for (const address of ['169.254.170.2', '10.1.2.4', '8.8.8.8', '2001:db8::1']) {
      expect(refusalOf(address, 7070, rules)).toBeNull();
    }
    expect(plainAddress('2001:db8::1')).toBe('2001:db8::1');
  });

  test('is checked after its name is resolved', async () => {
    const found = [{ address: '169.254.169.254', family: 4 }];
    const resolve = ((_name: string, _options: object, done: (error: null, found: object[]) => void) =>
      done(null, found)) as unknown as typeof import('node:dns').lookup;
    const error = await new Promise((done) => lookupFor(80, rules, resolve)('harmless.example', {}, done));
    expect(String(error)).toMatch(/169\.254\.169\.254 belongs to the metadata service/);
  });

  test('of this machine is known', () => {
    expect(Object.values(networkInterfaces()).flat().length).toBeGreaterThan(0);
  });
});

test('an address that was allowed says nothing about another port, another address or other rules', () => {
  const rules = { allowed: blockList([]), nodePort: 7070, own: [] };
  const others = [
    ['127.0.0.1', 7070, rules],
    ['192.0.2.1', 8080, { ...rules, nodes: [{ address: '192.0.2.1', port: 8080 }] }],
  ] as const;
  for (const [address, port, refusing] of others) {
    checkAddress('192.0.2.1', port, rules);
    expect(() => checkAddress(address, port, refusing)).toThrow(RefusedAddress);
    checkAddress(address, 8080, rules);
    expect(() => checkAddress(address, port, refusing)).toThrow(RefusedAddress);
  }
});
