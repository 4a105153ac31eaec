/**
 * The fenced sink in memory, and checks that the conformance suite detects wrong fences.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { MemorySink } from '../../../src/jobtype/sinks/memory.ts';
import { fenceByEpochAlone, fenceByJob, fenceByStart } from './broken-fences.ts';
import { testSink } from './conformance.ts';
import { checkSchedule, type SinkUnderTest, schedules } from './lease-schedule.ts';

const RUNS = 500;

describe('in memory', () => {
  testSink(() => ({ make: async () => inMemory(), runs: RUNS }));
});

function inMemory(): SinkUnderTest {
  const sink = new MemorySink<string>();
  return {
    sink,
    effects: async () => sink.effects.map(({ value }) => value),
    segments: async () => sink.segments.length,
    finishedSegmentsMax: 1,
  };
}

describe('the suite detects a fence', () => {
  async function violation(make: () => SinkUnderTest): Promise<string> {
    const property = fc.asyncProperty(schedules, (schedule) => checkSchedule(make(), schedule));
    const details = await fc.check(property, { numRuns: RUNS });
    return details.failed ? String(details.errorInstance) : 'no violation';
  }

  test('with one epoch per job: a live lease is rejected once another one opens a range', async () => {
    expect(await violation(fenceByJob)).toMatch(/holds \[.*\) but was rejected/);
  });

  test('with one epoch per start of a task: points of a split task take effect twice', async () => {
    expect(await violation(fenceByStart)).toMatch(/took effect 2 times|which epoch \d+ had opened/);
  });

  test('without a cursor: a repeated push takes effect twice', async () => {
    expect(await violation(fenceByEpochAlone)).toMatch(/took effect [2-9] times/);
  });
});
