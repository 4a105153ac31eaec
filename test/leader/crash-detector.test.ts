import { describe, expect, test } from 'vitest';
import { CRASH_PROOF_MS, CrashDetector } from '../../src/leader/crash-detector.ts';
import { createFakes } from '../node/core/fakes.ts';

function observed(listened = true) {
  const fakes = createFakes();
  const crashed: string[] = [];
  const detector = new CrashDetector(
    fakes.env,
    () => listened,
    (worker) => void crashed.push(worker),
  );
  return { ...fakes, crashed, detector };
}

describe('a crash is detected', () => {
  test("after half a second of refused connections on the leader's own host", () => {
    const { detector, network, time, crashed } = observed();
    network.probeOutcome = 'refused';
    detector.disconnected('w1', 'here:1');
    time.pass(CRASH_PROOF_MS - 1);
    expect(crashed).toEqual([]);
    time.pass(1);
    expect(crashed).toEqual(['w1']);
    time.pass(5_000);
    expect(crashed).toEqual(['w1']);
  });

  test('never on another host', () => {
    const { detector, network, time, crashed } = observed();
    network.probeOutcome = 'refused';
    detector.disconnected('w1', 'there:1');
    time.pass(5_000);
    expect(crashed).toEqual([]);
  });

  test('not at an address that was never reachable', () => {
    const { detector, network, time, crashed } = observed(false);
    network.probeOutcome = 'refused';
    detector.disconnected('w1', 'here:1');
    time.pass(5_000);
    expect(crashed).toEqual([]);
  });

  test('not if a connection succeeded, or had no result, in between', () => {
    for (const outcome of ['open', 'unknown'] as const) {
      const { detector, network, time, crashed } = observed();
      network.probeOutcome = 'refused';
      detector.disconnected('w1', 'here:1');
      time.pass(CRASH_PROOF_MS - 50);
      network.probeOutcome = outcome;
      time.pass(100);
      network.probeOutcome = 'refused';
      time.pass(CRASH_PROOF_MS - 50);
      expect(crashed).toEqual([]);
      time.pass(200);
      expect(crashed).toEqual(['w1']);
    }
  });

  test('not after a single refusal with a late result, because this process was suspended', () => {
    const { detector, network, time, crashed } = observed();
    detector.disconnected('w1', 'here:1');
    time.stall(2 * CRASH_PROOF_MS);
    network.probes.shift()?.done('refused');
    expect(crashed).toEqual([]);
  });

  test('not if the worker has reconnected or its session has ended', () => {
    const { detector, network, time, crashed } = observed();
    network.probeOutcome = 'refused';
    detector.disconnected('w1', 'here:1');
    time.pass(CRASH_PROOF_MS - 50);
    detector.clear('w1');
    time.pass(5_000);
    expect(crashed).toEqual([]);
  });

  test('not by a connection attempt from before a reconnect', () => {
    const { detector, network, time, crashed } = observed();
    detector.disconnected('w1', 'here:1');
    const early = network.probes.shift();
    detector.clear('w1');
    detector.disconnected('w1', 'here:1');
    early?.done('refused');
    time.pass(5_000);
    expect(network.probes).toHaveLength(1);
    expect(crashed).toEqual([]);
  });
});

test('a closed detector makes no more attempts', () => {
  const { detector, network, time, crashed } = observed();
  network.probeOutcome = 'refused';
  detector.disconnected('w1', 'here:1');
  detector.close();
  time.pass(5_000);
  expect(crashed).toEqual([]);
});

test('a repeated loss of the connection causes no additional attempts', () => {
  const { detector, network } = observed();
  detector.disconnected('w1', 'here:1');
  detector.disconnected('w1', 'here:1');
  expect(network.probes).toHaveLength(1);
});
