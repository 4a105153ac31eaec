/**
 * What a client reads from the log of events, and from where it can resume.
 */
import { beforeEach, expect, test } from 'vitest';
import { EventLog } from '../../../src/http/live/events/event-log.ts';
import { type EventFilter, EventReader } from '../../../src/http/live/events/event-reader.ts';

const ALL: EventFilter = { namespace: 'default', job: null, topics: null };

let log: EventLog;
beforeEach(() => {
  log = new EventLog();
});

function add(index: number, job = 'a', changes: { namespace?: string | null; topic?: 'jobs' | 'workers' } = {}): void {
  const { namespace = 'default', topic = 'jobs' } = changes;
  log.add({ index, event: 'job-state', topic, job, namespace, textLength: 0, json: () => `{"at":"${index}${job}"}` });
}

/** `index:data` of each event; without an index if the client must not resume after it. */
function read(reader: EventReader): string[] {
  const texts: string[] = [];
  while (reader.isBehind) texts.push(reader.read(1_000_000));
  const events = texts.join('').split('\n\n').slice(0, -1);
  return events.map(
    (text) => `${/id: (\d+)/.exec(text)?.[1] ?? ''}:${JSON.parse(/data: (.*)/.exec(text)?.[1] ?? '').at}`,
  );
}

test('only the last event of an entry has its index', () => {
  const reader = new EventReader(log, ALL, null, 4);
  add(5, 'a');
  add(5, 'b');
  add(7, 'a');
  expect(read(reader)).toEqual([':5a', '5:5b', '7:7a']);
  const ofJob = new EventReader(log, { ...ALL, job: 'a' }, 4, 7);
  expect(read(ofJob)).toEqual(['5:5a', '7:7a']);
});

test('a client resumes after the entry that it names, also at a node that is behind', () => {
  for (const index of [5, 6, 7]) add(index);
  expect(read(new EventReader(log, ALL, 6, 7))).toEqual(['7:7a']);
  const reader = new EventReader(log, ALL, 9, 7);
  for (const index of [8, 9, 10]) add(index);
  expect(read(reader)).toEqual(['10:10a']);
});

test('what this node learns without an entry is read too', () => {
  const reader = new EventReader(log, ALL, null, 7);
  add(7);
  expect(read(reader)).toEqual(['7:7a']);
});

test('clients see their namespace, and what concerns all', () => {
  add(1, 'a');
  add(2, 'b', { namespace: 'other' });
  add(3, 'c', { namespace: null, topic: 'workers' });
  expect(read(new EventReader(log, ALL, 0, 3))).toEqual(['1:1a', '3:3c']);
  expect(read(new EventReader(log, { ...ALL, namespace: '*' }, 0, 3))).toHaveLength(3);
  expect(read(new EventReader(log, { ...ALL, topics: new Set(['workers']) }, 0, 3))).toEqual(['3:3c']);
});

function gapIn(reader: EventReader): unknown {
  return JSON.parse(/event: gap\nid: \d+\ndata: (.*)/.exec(reader.read(1))?.[1] ?? 'null');
}

test('a slow client learns what it has missed', () => {
  const reader = new EventReader(log, ALL, null, 0);
  for (let index = 1; index <= 20_000; index++) add(index);
  const { knownAfter } = log;
  expect(knownAfter).toBeGreaterThan(9_000);
  expect(gapIn(reader)).toEqual({ event: 'gap', index: knownAfter, from: 1, to: knownAfter });
  expect(read(reader)[0]).toBe(`${knownAfter + 2}:${knownAfter + 2}a`);
  expect(log.end - log.start).toBeLessThanOrEqual(10_000);
});

test('so does one whose node got a snapshot, and one that was away for too long', () => {
  add(1);
  const reader = new EventReader(log, ALL, 0, 1);
  log.restored(50);
  expect(gapIn(reader)).toMatchObject({ from: 1, to: 50 });
  expect(gapIn(new EventReader(log, ALL, 40, 50))).toMatchObject({ from: 41, to: 50 });
  expect(gapIn(new EventReader(log, ALL, 50, 50))).toBeNull();
});
