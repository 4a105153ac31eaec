/**
 * The workers under test. Each runs the same code (jobs/subject, programs/subject.py), and is restarted when it ends.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { NodeSpec } from '../../chaos/cluster.ts';
import { must } from '../../src/base/assert.ts';
import { DELIVERIES, type Delivery } from '../../src/state/model/job-types.ts';
import type { ClusterFixture } from '../cluster/harness.ts';
import { pythonWorkers } from '../support/python-worker.ts';

const ROOT = join(import.meta.dirname, '../..');
export const PROGRAMS = join(import.meta.dirname, 'programs');
/**
 * The interpreter itself: a launcher such as that of pyenv takes as long as a start of Python. Empty without Python.
 */
export const PYTHON = String(spawnSync('python3', ['-c', 'import sys; print(sys.executable)']).stdout ?? '').trim();
export const PYTHON_ENV = {
  PATH: process.env['PATH'],
  PYTHONPATH: `${join(ROOT, 'src/client/python')}:${PROGRAMS}`,
  PYTHONDONTWRITEBYTECODE: '1',
};

export interface Setting {
  readonly fixture: ClusterFixture;
  /** Identifies the test case. It names a runner's job type, or a node and its label. */
  readonly id: string;
  readonly url: string;
  /** Processes that are copies of one. */
  readonly copies: 1 | 2;
}

export interface RunningWorker {
  /** The fields of a submit that only this worker takes. */
  readonly job: { readonly name: string; readonly requires: readonly string[] };
  /** Signals its main process, and resolves when that has ended. Another one follows. */
  end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void>;
  freeze(signal: 'SIGSTOP' | 'SIGCONT'): void;
  close(): Promise<void>;
}

export interface Subject {
  readonly name: string;
  readonly deliveries: readonly Delivery[];
  /** What tells its code to stop. Otherwise the code works its point to the end. */
  readonly stopsOn: readonly ('pause' | 'SIGTERM')[];
  readonly isNode?: true;
  readonly isPython?: true;
  /** Set for the example of a guide, and for a subject whose code for sessions and reports the gate already tests. */
  readonly isNightly?: true;
  start(setting: Setting): RunningWorker;
}

/** The voter runs no task, and needs the job type to accept its deliveries. */
export function nodeSpec(id: string, role: NodeSpec['role']): NodeSpec {
  const flags = ['--labels', id, '--jobs', join(import.meta.dirname, 'jobs')];
  return { id, role, slots: role === 'worker' ? 1 : 0, flags };
}

function startNode({ fixture: { cluster }, id }: Setting): RunningWorker {
  cluster.start(id);
  return {
    job: { name: 'subject', requires: [id] },
    end: async (signal) => {
      await cluster.signal(id, signal);
      cluster.start(id);
    },
    freeze: (signal) => void cluster.signal(id, signal),
    close: () => cluster.signal(id, 'SIGKILL'),
  };
}

/** Far more than any case needs. */
const LIVES_MAX = 40;

/** @param command of one life, whose worker has the given name */
function supervise({ fixture, id }: Setting, command: (name: string) => readonly string[]): RunningWorker {
  const lives: ChildProcess[] = [];
  let isClosed = false;
  const current = () => must(lives.at(-1), 'it was started');
  const start = (): void => {
    if (isClosed || lives.length === LIVES_MAX) return;
    const [program = '', ...args] = command(`${id}-${lives.length}`);
    const log = openSync(join(fixture.dir, `${id}.log`), 'a');
    lives.push(
      spawn(program, args, { env: PYTHON_ENV, detached: true, stdio: ['ignore', log, log] }).once('exit', start),
    );
    closeSync(log);
  };
  const signalGroup = ({ pid }: ChildProcess, signal: NodeJS.Signals): void => {
    try {
      process.kill(-must(pid, 'it was started'), signal);
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ESRCH') throw thrown;
    }
  };
  start();
  return {
    job: { name: id, requires: [] },
    end: async (signal) => {
      const ended = once(current(), 'exit');
      current().kill(signal);
      await ended;
    },
    freeze: (signal) => signalGroup(current(), signal),
    close: async () => {
      isClosed = true;
      for (const life of lives) signalGroup(life, 'SIGKILL');
    },
  };
}

function startRunner(setting: Setting): RunningWorker {
  const { url, id, copies } = setting;
  const module = pathToFileURL(join(ROOT, 'dist/src/index.js')).href;
  return supervise(setting, (name) => [
    process.execPath,
    join(PROGRAMS, 'runner.js'),
    module,
    url,
    name,
    id,
    `${copies}`,
  ]);
}

function startPackage(setting: Setting, options: object): RunningWorker {
  const { url, id, copies } = setting;
  const args = [join(PROGRAMS, 'package_worker.py'), url, id, `${copies}`, JSON.stringify(options)];
  return supervise(setting, () => [PYTHON, '-S', ...args]);
}

/** The program of the guide, with other code in `work` and another job type. */
function startPrinted(setting: Setting): RunningWorker {
  const { fixture, url, id, copies } = setting;
  const work = 'def work(point, task): subject.work(point, task["epoch"], task["metadata"], lambda: False)';
  const text = pythonWorkers()
    .points.replace(/^def work\(.*$/m, `import os, subject\n${work}${copies === 2 ? '\nos.fork()' : ''}`)
    .replace('"shout"', JSON.stringify(id));
  const program = join(fixture.dir, `${id}.py`);
  writeFileSync(program, text);
  return supervise(setting, (name) => [PYTHON, '-S', program, url, name]);
}

const OF_RUNNERS: readonly Delivery[] = ['at-least-once', 'at-most-once'];
const PACKAGE = { deliveries: OF_RUNNERS, stopsOn: ['pause', 'SIGTERM'], isPython: true } as const;

export const SUBJECTS: readonly Subject[] = [
  { name: 'runner()', deliveries: OF_RUNNERS, stopsOn: ['pause'], start: startRunner },
  {
    name: 'the worker of the guide',
    deliveries: OF_RUNNERS,
    stopsOn: [],
    isPython: true,
    isNightly: true,
    start: startPrinted,
  },
  { name: 'the Python worker', ...PACKAGE, isNightly: true, start: (setting) => startPackage(setting, {}) },
  { name: 'the Python worker with processes', ...PACKAGE, start: (setting) => startPackage(setting, { processes: 1 }) },
  { name: 'a node', deliveries: DELIVERIES, stopsOn: ['pause', 'SIGTERM'], isNode: true, start: startNode },
];
