/**
 * A Client without effects, and a Master that logs its calls and fails as `metadata.how` says.
 */
const failures = {
  throw() {
    throw new Error('the mail server is down');
  },
  hang() {
    return new Promise(() => {});
  },
  exit() {
    process.exit(4);
  },
  kill() {
    process.kill(process.pid, 'SIGKILL');
    return new Promise(() => {});
  },
};

export class Overseen {
  async work(task) {
    for await (const _ of task.points());
  }
}

export class Observer {
  calls = 0;

  async onProgress(job) {
    this.calls += 1;
    job.log(`progress ${this.calls}: ${JSON.stringify(job)}`);
    await failures[job.metadata.how]?.();
  }

  onComplete({ id, run, state, key, log }) {
    log(`complete ${JSON.stringify({ id, run, state, key })}`);
  }
}
