/**
 * Acknowledges points up to `metadata.at`, and fails there as `metadata.how` says.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { connect, createServer } from 'node:net';

let refusals = 0;

/** As another copy of the package would throw it. */
function serviceUnavailable() {
  return Object.assign(new Error('SERVICE_UNAVAILABLE: the mail server is away'), { code: 'SERVICE_UNAVAILABLE' });
}

function startChild(task) {
  const child = spawn('sleep', ['1000'], { stdio: 'ignore', detached: task.metadata.detached === true });
  task.log(`child ${child.pid}`);
}

const failures = {
  'miss-service'() {
    throw serviceUnavailable();
  },
  async 'miss-service-unawaited'() {
    void Promise.reject(serviceUnavailable());
    return new Promise(() => {});
  },
  'asked-to-wait'(task) {
    throw task.retryAfter(30, 'the mail server answered 429');
  },
  'asked-to-wait-for-nothing'(task) {
    throw task.retryAfter(Number.NaN);
  },
  throw() {
    throw new Error('no such user');
  },
  'throw-for-good'(task) {
    throw task.nonRetryable('no such user');
  },
  'count-refusals'(task) {
    if (task.metadata.leavesTimer) setInterval(() => {}, 1_000);
    throw task.nonRetryable(`refusal ${++refusals} of this thread`);
  },
  'count-errors'(task) {
    if (task.metadata.leavesTimer) setInterval(() => {}, 1_000);
    const error = `error ${++refusals} of this thread`;
    if (task.metadata.asks === 'pause') throw task.pauseJob(error);
    throw task.metadata.asks === 'wait' ? task.retryAfter(1, error) : new Error(error);
  },
  async 'open-pool'() {
    const server = createServer((socket) => socket.unref()).listen(0, '127.0.0.1');
    await once(server, 'listening');
    await once(connect(server.address().port, '127.0.0.1'), 'connect');
    setInterval(() => {}, 1_000);
  },
  uncaught() {
    setImmediate(() => {
      throw new Error('not caught');
    });
    return new Promise(() => {});
  },
  async 'keep-running'(task) {
    await new Promise((resolve) => {
      setInterval(() => {
        task.log('still at work');
        resolve();
      }, 1);
    });
    throw new Error('half of it failed');
  },
  'throw-with-pending-call'(task) {
    // A named pipe without a writer: the call returns when the test opens the other end.
    open(task.metadata.path, 'r').catch(() => {});
    throw new Error('no such user');
  },
  log(task) {
    for (let line = 0; line < task.metadata.lines; line += 1) task.log(`line ${line}`);
  },
  exit() {
    process.exit(3);
  },
  kill() {
    process.kill(process.pid, 'SIGKILL');
    return new Promise(() => {});
  },
  sigstop() {
    process.kill(process.pid, 'SIGSTOP');
    return new Promise(() => {});
  },
  loop() {
    for (;;);
  },
  'system-call'() {
    spawnSync('sleep', ['1000']);
  },
  'ignore-signal'() {
    return new Promise(() => {});
  },
  'stop-on-signal'(task) {
    return new Promise((_, reject) => {
      task.signal.addEventListener('abort', () => reject(task.signal.reason));
    });
  },
  heap() {
    const allocated = [];
    for (;;) allocated.push(new Array(100_000).fill(allocated.length));
  },
  buffers() {
    const allocated = [];
    for (let index = 0; index < 32; index += 1) allocated.push(Buffer.alloc(64 * 1024 * 1024, 1));
    return new Promise((resolve) => setTimeout(resolve, 1_000_000, allocated));
  },
  child(task) {
    startChild(task);
    return new Promise(() => {});
  },
  'child-and-continue': startChild,
  'orphan-and-continue'(task) {
    const { stdout } = spawnSync('sh', ['-c', 'sleep 1000 > /dev/null 2>&1 & echo $!']);
    task.log(`child ${Number(stdout)}`);
  },
};

/** Starts a call for each point of its task, and awaits them after the loop. */
async function rejectEarly(task) {
  const { epoch, metadata } = task;
  const calls = [];
  for await (const point of task.points()) {
    calls.push(point === metadata.at ? Promise.reject(new Error('no')) : epoch);
    if (point === metadata.at) setImmediate(() => task.log('the loop waits'));
  }
  await Promise.all(calls);
}

export class Misbehave {
  async work(task) {
    if (task.metadata.how === 'reject-early') return rejectEarly(task);
    for await (const point of task.points()) {
      if (point === task.metadata.at) {
        task.log(`now at ${point}`);
        await failures[task.metadata.how](task);
      }
      task.acknowledge();
    }
  }
}
