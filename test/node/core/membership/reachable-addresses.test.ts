import { expect, test } from 'vitest';
import { must } from '../../../../src/base/assert.ts';
import { ReachableAddresses } from '../../../../src/node/core/membership/reachable-addresses.ts';
import { createFakes } from '../fakes.ts';

function open() {
  const fakes = createFakes();
  return { network: fakes.network, reachable: new ReachableAddresses(fakes.env) };
}

test('a node is reachable at the address where it was seen to listen, and at no other', () => {
  const { network, reachable } = open();
  network.probeOutcome = 'open';
  reachable.connected('w1', 'here:1');
  reachable.disconnected('w1');
  expect(reachable.has('w1', 'here:1')).toBe(true);
  expect(reachable.has('w1', 'here:2')).toBe(false);
  expect(reachable.has('w2', 'here:1')).toBe(false);
});

test.each(['refused', 'unknown'] as const)('an address whose probe is %s is not reachable', (outcome) => {
  const { network, reachable } = open();
  network.probeOutcome = outcome;
  reachable.connected('w1', 'here:1');
  expect(reachable.has('w1', 'here:1')).toBe(false);
});

test('the result of a probe is ignored once the node is disconnected', () => {
  const { network, reachable } = open();
  reachable.connected('w1', 'here:1');
  reachable.disconnected('w1');
  must(network.probes.shift(), 'it was probed').done('open');
  expect(reachable.has('w1', 'here:1')).toBe(false);
});

test('addresses of other hosts, and known ones, are not probed', () => {
  const { network, reachable } = open();
  reachable.connected('w1', 'there:1');
  expect(network.probes).toEqual([]);
  reachable.connected('w2', 'here:2');
  must(network.probes.shift(), 'it was probed').done('open');
  reachable.disconnected('w2');
  reachable.connected('w2', 'here:2');
  expect(network.probes).toEqual([]);
});
