/**
 * `npx tsx test/silence/main.ts [KIND…]`: runs each kind of job with each voter silent, as after a loss of power, and
 * with that voter killed. It prints the figures of docs/internals/measurements.md, and needs a build.
 *
 * The exit code is 1 if a result is wrong, or if silence delays a job by more than DELAY_SECONDS_MAX.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Certificates } from '../base/tls/certificates.ts';
import { enterClosedNetwork, ipOf } from './network.ts';
import { type Kind, NODES, type Outcome, play, type Trial, VOTERS } from './trial.ts';

/** Twice the lifetime of a session, for which the tasks of a silent node wait in any case. */
const DELAY_SECONDS_MAX = 10;

const KINDS: Readonly<Record<string, Kind>> = {
  master: { type: 'collected' },
  tls: { type: 'collected', hasTls: true },
  stream: { type: 'collected', hasStream: true },
  keyed: { type: 'keyed' },
};

enterClosedNetwork();
const certificates = new Certificates();
certificates.make('node', undefined, NODES.map((_, at) => `IP:${ipOf(at + 1)}`).join());

function printRow(...cells: readonly unknown[]): void {
  process.stdout.write(`| ${cells.join(' | ')} |\n`);
}

/** Keeps the logs of a trial that throws. */
async function playIn(trial: Trial): Promise<Outcome> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-silence-'));
  const outcome = await play(trial, dir, certificates).catch((cause) => {
    throw new Error(`${JSON.stringify(trial)} has failed; see ${dir}`, { cause });
  });
  rmSync(dir, { recursive: true });
  return outcome;
}

const COLUMNS = ['job', 'lost voter', 'killed', 'silent', 'duplicates if silent', 'missing', 'counted twice'];
printRow(...COLUMNS);
printRow(...COLUMNS.map(() => '---'));
for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(KINDS)) {
  const kind = KINDS[name];
  assert(kind !== undefined, `the kinds are: ${Object.keys(KINDS).join(' ')}`);
  for (const lost of VOTERS) {
    const killed = await playIn({ ...kind, lost, isSilent: false });
    const silent = await playIn({ ...kind, lost, isSilent: true });
    const missing = killed.missing + silent.missing;
    const doubled = killed.doubled + silent.doubled;
    const times = [killed, silent].map(({ seconds }) => `${seconds.toFixed(1)} s`);
    printRow(name, lost === VOTERS[0] ? `${lost}, the leader` : lost, ...times, silent.duplicates, missing, doubled);
    if (missing + doubled > 0 || silent.seconds > killed.seconds + DELAY_SECONDS_MAX) process.exitCode = 1;
  }
}
certificates.remove();
