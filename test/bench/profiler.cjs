/**
 * Preloaded into each thread of Node.js by `npm run bench -- --profile`: profiles it while the file `on` exists in
 * BENCH_PROFILES.
 *
 * `--cpu-prof` would not do: it reaches no job host, includes the start of each server, and writes nothing when a
 * process is killed.
 */
const { existsSync, writeFileSync } = require('node:fs');
const { Session } = require('node:inspector');
const { basename, join } = require('node:path');
const { threadId } = require('node:worker_threads');

const POLL_MS = 50;

const folder = process.env.BENCH_PROFILES;
const session = new Session();
let isOn = false;

function start() {
  isOn = true;
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.start');
}

function stop() {
  if (!isOn) return;
  isOn = false;
  const name = `${basename(process.argv[1] ?? 'thread').split('.')[0]}-${process.pid}-${threadId}.cpuprofile`;
  session.post('Profiler.stop', (_, { profile }) => writeFileSync(join(folder, name), JSON.stringify(profile)));
  session.disconnect();
}

function poll() {
  if (!existsSync(join(folder, 'on'))) stop();
  else if (!isOn) start();
}

poll();
setInterval(poll, POLL_MS).unref();
process.once('exit', stop);
