/**
 * Scenarios with sent code, for code.test.ts and for the broken rules.
 */
import { must } from '../../src/base/assert.ts';
import { errorText } from '../../src/base/errors.ts';
import type { JobId } from '../../src/base/types.ts';
import type { StampedCode } from '../../src/state/model/job-code.ts';
import type { JobView } from '../../src/state/model/views.ts';
import { versionOf } from './code.ts';
import { Scenario, TTL_MS } from './scenario.ts';

export class CodeScenario extends Scenario {
  id: JobId = '';

  constructor(seed: number, workerSlots: readonly number[]) {
    super({ seed, workerSlots });
    this.world.code.share = 1;
    this.untilLeader();
    this.untilJoined();
  }

  get job(): JobView {
    return must(this.world.auditor.table.job(this.id), 'the job');
  }

  /** Stores another version of the code of the job. */
  upload(number: number): StampedCode {
    const code = versionOf(must(this.job.spec.code, 'a job with code'), number);
    let stamp: number | undefined;
    this.world.code.upload({ code, namespace: 'default' }, (stored) => {
      stamp = stored;
    });
    this.until('the code is stored', () => stamp !== undefined);
    return { ...code, stamp: stamp ?? null };
  }

  /** Whether the resume was acknowledged. */
  resume(code: StampedCode): boolean {
    const answers: boolean[] = [];
    this.client.control(this.id, 'resume', (answer) => answers.push(answer), code);
    this.until('the resume is answered', () => answers.length > 0);
    return answers[0] === true;
  }
}

/** For a broken rule: the failure of a scenario, if the checker that is meant has found it. */
export function findingOf(play: (seed: number) => unknown, finding: RegExp): (seed: number) => string | null {
  return (seed) => {
    try {
      play(seed);
      return null;
    } catch (thrown) {
      return finding.test(errorText(thrown)) ? errorText(thrown) : null;
    }
  };
}

/** The code of a running job changes, and its leader crashes at once. */
export function changedCode(seed: number): CodeScenario {
  const scenario = new CodeScenario(seed, [1, 1]);
  scenario.id = scenario.submit({ points: 600, pointMs: 10, commitEvery: 20, taskSize: 100 });
  scenario.until('points are covered', () => scenario.job.coveredPoints > 0);
  scenario.resume(scenario.upload(1));
  scenario.world.crash(scenario.untilLeader());
  scenario.untilState(scenario.id, 'done');
  return scenario;
}

/** New code is condemned between its upload and the resume. */
export function condemnedCode(seed: number): CodeScenario {
  const scenario = new CodeScenario(seed, []);
  scenario.id = scenario.submit({ points: 10, pointMs: 10 });
  const code = scenario.upload(1);
  scenario.client.changeData({ kind: 'condemn', hashes: [code.handle.hash] }, () => {});
  scenario.until('it is condemned', () => scenario.events.some(({ event }) => event.kind === 'blobs-condemned'));
  scenario.resume(code);
  return scenario;
}

/** No worker can import the code of an at-most-once job. */
export function brokenImport(seed: number): CodeScenario {
  const scenario = new CodeScenario(seed, [1, 2]);
  scenario.world.code.failures = { transient: 0, lasting: 1 };
  scenario.id = scenario.submit({ points: 50, pointMs: 1, delivery: 'at-most-once' });
  scenario.untilState(scenario.id, 'paused');
  return scenario;
}

/** The only worker of an at-most-once job crashes while it installs packages. */
export function lostDuringSetUp(seed: number): CodeScenario {
  const scenario = new CodeScenario(seed, [1]);
  scenario.world.code.setUpMsMin = 10 * TTL_MS;
  scenario.id = scenario.submit({ points: 50, pointMs: 1, delivery: 'at-most-once' });
  scenario.run(1_000);
  scenario.world.crash('w1');
  scenario.until('w1 is lost', () => scenario.job.taskCount === 0);
  return scenario;
}

/**
 * A worker crashes before it reports the last points that it wrote to a sink. The other one has another installed
 * version.
 */
export function lostSinkWriter(seed: number): CodeScenario {
  const scenario = new CodeScenario(seed, [1, 1]);
  scenario.world.code.share = 0;
  const size = { points: 200, pointMs: 10, commitEvery: 100, taskSize: 200, tasksMax: 1 };
  scenario.id = scenario.submit({ ...size, delivery: 'exactly-once', confirms: true });
  scenario.run(400);
  scenario.world.crash(must(scenario.job.tasks[0], 'a task').worker);
  scenario.untilState(scenario.id, 'done');
  return scenario;
}
