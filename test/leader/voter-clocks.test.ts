import { expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { VoterClocks } from '../../src/leader/voter-clocks.ts';
import type { ClockMessage } from '../../src/protocol/wire/messages.ts';
import { ManualTime } from '../node/core/fakes.ts';

const HOUR = 3_600_000;

/** Voters whose wall clocks are ahead by different amounts. The first one leads. */
class Voters {
  readonly time = new ManualTime();
  readonly ids: readonly string[];
  readonly errors: number[];
  readonly sent: { readonly from: string; readonly to: string; readonly message: ClockMessage }[] = [];
  readonly clocks = new Map<string, VoterClocks>();

  constructor(...errors: number[]) {
    this.errors = errors;
    this.ids = errors.map((_, at) => `n${at + 1}`);
    this.ids.forEach((id, at) => {
      const clock = { now: () => this.time.now(), wall: () => this.time.wall() + (this.errors[at] ?? 0) };
      const send = (to: string, message: ClockMessage) => void this.sent.push({ from: id, to, message });
      this.clocks.set(id, new VoterClocks({ id, clock, send }));
    });
  }

  get leader(): VoterClocks {
    return this.clocks.get('n1') as VoterClocks;
  }

  /** The leader asks, and those that are up answer after a while. */
  ask(down: readonly string[] = [], latencyMs = 1): void {
    this.leader.ask(this.ids, 7);
    for (let one = this.sent.shift(); one !== undefined; one = this.sent.shift()) {
      if (down.includes(one.to) || down.includes(one.from)) continue;
      this.time.stall(latencyMs);
      this.clocks.get(one.to)?.message(one.from, one.message, one.from === 'n1');
    }
  }

  error(): number {
    return Math.round(this.leader.errorMs(this.ids, this.time.wall()) / 100) * 100;
  }
}

test('a minority of wrong clocks has no effect, the clock of the leader included', () => {
  for (const errors of [
    [HOUR, 0, 0],
    [0, -HOUR, 0],
    [HOUR, -HOUR, 0],
    [HOUR, HOUR, 0, 0, 0],
  ]) {
    const voters = new Voters(...errors);
    voters.ask();
    expect(voters.error()).toBe(0);
  }
});

test('a minority of wrong clocks has no effect while another voter is down', () => {
  const voters = new Voters(HOUR, 0, 0);
  voters.ask(['n3']);
  expect(voters.error()).toBe(0);
});

test('the time follows a majority, and a single voter its own clock', () => {
  const majority = new Voters(0, HOUR, HOUR + 10_000);
  majority.ask();
  expect(majority.error()).toBe(HOUR);
  expect(new Voters(-HOUR).error()).toBe(-HOUR);
});

test('a slow answer is no difference of clocks', () => {
  const voters = new Voters(0, 0, 0);
  voters.ask([], 4_000);
  expect(voters.error()).toBe(0);
});

test('the clocks are known once a majority has answered, and unknown when the answers are old', () => {
  const voters = new Voters(0, 0, 0);
  expect(voters.leader.isKnown(voters.ids)).toBe(false);
  voters.ask(['n3']);
  expect(voters.leader.isKnown(voters.ids)).toBe(true);
  voters.time.stall(6_000);
  expect(voters.leader.isKnown(voters.ids)).toBe(false);
});

test('a question goes out each second, and sooner while a majority is unknown', () => {
  const voters = new Voters(0, 0, 0);
  voters.leader.ask(voters.ids, null);
  voters.time.stall(50);
  voters.leader.ask(voters.ids, null);
  expect(voters.sent).toHaveLength(2);
  voters.time.stall(50);
  voters.ask();
  voters.time.stall(900);
  voters.leader.ask(voters.ids, null);
  expect(voters.sent).toEqual([]);
  voters.time.stall(100);
  voters.leader.ask(voters.ids, null);
  expect(voters.sent).toHaveLength(2);
});

test('the voters know how long the cluster has run', () => {
  const voters = new Voters(0, 0, 0);
  expect(voters.clocks.get('n2')?.elapsedMs).toBeNull();
  voters.ask();
  const heard = voters.clocks.get('n2')?.elapsedMs ?? 0;
  voters.time.stall(250);
  expect(voters.clocks.get('n2')?.elapsedMs).toBe(heard + 250);
  // A message that waited while the process was paused.
  voters.time.stall(10_000);
  voters.clocks.get('n2')?.message('n1', { type: 'clock', round: 9, elapsedMs: heard }, true);
  expect(voters.clocks.get('n2')?.elapsedMs).toBeGreaterThan(heard + 9_000);
  const late = voters.clocks.get('n2')?.elapsedMs;
  voters.clocks.get('n2')?.message('n3', { type: 'clock', round: 9, elapsedMs: heard + HOUR }, false);
  expect(voters.clocks.get('n2')?.elapsedMs).toBe(late);
});

test('the first entry of a term with a time replaces what was heard before, and later ones do not', () => {
  const voters = new Voters(0, 0, 0);
  const voter = must(voters.clocks.get('n2'), 'a voter');
  voter.applied(1, { shiftMs: 0, elapsedMs: 5 });
  expect(voter.elapsedMs).toBeNull();
  voter.message('n1', { type: 'clock', round: 1, elapsedMs: HOUR }, true);
  const view = { shiftMs: 0, elapsedMs: 20 };
  voter.applied(1, view);
  voter.applied(2, view);
  expect(voter.elapsedMs).toBe(HOUR);
  voter.applied(2, { ...view });
  expect(voter.elapsedMs).toBe(20);
});

test('a leader that was adjusted continues its own time when it leads again', () => {
  const voters = new Voters(0, 0, 0);
  voters.leader.message('n2', { type: 'clock', round: 1, elapsedMs: HOUR }, true);
  voters.leader.ask(voters.ids, HOUR - 500);
  expect(voters.leader.elapsedMs).toBe(HOUR - 500);
});
