/**
 * Scattered failures on real processes, under a memory cap.
 *
 *   tsx test/proof/many-failures.ts [CASE [FAILURES]]
 *
 * A job fails at scattered points, and its failures are listed and verified with the command line. Then their cause is
 * removed, and the job is retried. Each failed point must be listed once, and the result must have each row once, in
 * order. The cases:
 *
 * - `million`: a function that fails at every second point and returns nothing.
 * - `rows`: the same with a row for each point, so that each failure ends an output.
 * - `type`, `exec`, `http`: a job type that throws `nonRetryable`, a program per point, and calls with 5 % answers 404.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { LocalCluster } from '../../chaos/cluster.ts';
import { assert, must } from '../../src/base/assert.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { childPids } from '../bench/cpu-time.ts';

const PROGRAM = fileURLToPath(new URL('../../dist/bin/polaris.js', import.meta.url));
const HEAP_CAP = '--max-old-space-size=256';
const ID = '0b5b0000-0000-4000-8000-000000000001';
const PROBE_EVERY_MS = 20;

interface Case {
  readonly failures: number;
  /** The last of so many points fails. */
  readonly every: number;
  readonly hasRows: boolean;
  /** Writes its code, and gives the arguments of the submit. @param repaired once this file exists, nothing fails */
  readonly prepare: (dir: string, repaired: string, url: string) => readonly string[];
}

function written(path: string, repaired: string, code: string): string {
  writeFileSync(
    path,
    `import { existsSync } from 'node:fs';\nconst isBad = (point) => point % 2 === 1 && !existsSync(${JSON.stringify(repaired)});\n${code}\n`,
  );
  return path;
}

const functionOf =
  (result: string): Case['prepare'] =>
  (dir, repaired) => {
    const body = `if (isBad(point)) throw context.nonRetryable('there is no customer ' + point); return ${result};`;
    return [written(join(dir, 'find.mjs'), repaired, `export default (point, context) => { ${body} };`)];
  };

const CASES: Readonly<Record<string, Case>> = {
  million: { failures: 1_000_000, every: 2, hasRows: false, prepare: functionOf('null') },
  rows: { failures: 20_000, every: 2, hasRows: true, prepare: functionOf('{ n: point }') },
  type: {
    failures: 2_000,
    every: 2,
    hasRows: false,
    prepare(dir, repaired) {
      mkdirSync(join(dir, 'find'));
      const loop =
        "for await (const point of task.points()) if (isBad(point)) throw task.nonRetryable('no customer ' + point);";
      written(join(dir, 'find', 'index.js'), repaired, `export class Find { async work(task) { ${loop} } }`);
      writeFileSync(join(dir, 'find', 'package.json'), '{"type":"module"}');
      return [join(dir, 'find')];
    },
  },
  exec: {
    failures: 2_000,
    every: 2,
    hasRows: false,
    prepare: (_, repaired) => [
      ...['exec', 'perPoint=true', '--option', 'maxAttempts=1'],
      ...['--', 'sh', '-c', `test $(($0 % 2)) = 0 || test -e ${repaired}`, '{point}'],
    ],
  },
  http: {
    failures: 2_000,
    every: 20,
    hasRows: false,
    prepare: (_, __, url) => ['http', '-j', '50', `url=${url}/{point}`],
  },
};

/** Returns the CPU time of a process and all its descendants, including those that have exited. */
function treeCpuMs(pid: number): number {
  const fields = must(readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1], 'a process has its times').split(' ');
  const own = 10 * fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0);
  return childPids(pid).reduce((sum, child) => sum + treeCpuMs(child), own);
}

async function measure(name: string, { failures, every, hasRows, prepare }: Case): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-many-failures-'));
  const repaired = join(dir, 'repaired');
  const service = createServer(({ url = '' }, response) => {
    response.writeHead(Number(url.slice(1)) % every === every - 1 && !existsSync(repaired) ? 404 : 200).end('{}');
  }).listen(0, '127.0.0.1');
  await once(service, 'listening');
  const cluster = await LocalCluster.create({ dir, nodes: [{ id: 'n1', role: 'voter', slots: 2 }] });
  const client = new PolarisClient({ urls: [cluster.url('n1')] });

  /** Calls `line` for each line of its stdout, and gives its exit code. */
  async function polaris(args: readonly string[], line: (text: string) => void = () => {}): Promise<number> {
    const env = { ...process.env, POLARIS_URL: cluster.url('n1') };
    const child = spawn(process.execPath, [HEAP_CAP, PROGRAM, 'job', ...args], {
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    createInterface({ input: child.stdout }).on('line', line);
    return (await once(child, 'close'))[0];
  }

  let [isProbing, answerMsMax] = [true, 0];
  async function probe(): Promise<void> {
    while (isProbing) {
      const askedAt = performance.now();
      await cluster.status('n1');
      answerMsMax = Math.max(answerMsMax, performance.now() - askedAt);
      await new Promise((resolve) => setTimeout(resolve, PROBE_EVERY_MS));
    }
  }

  /** CPU time of the node and its job hosts, by failure. */
  async function cost(what: string, step: () => Promise<void>): Promise<string> {
    const before = treeCpuMs(cluster.pid('n1'));
    await step();
    const text = `${what} ${((treeCpuMs(cluster.pid('n1')) - before) / failures).toFixed(2)} ms`;
    process.stderr.write(`${name}: ${text}\n`);
    return text;
  }

  try {
    cluster.start('n1', ['env', `NODE_OPTIONS=${HEAP_CAP}`]);
    await cluster.leader();
    const probing = probe();
    const end = failures * every;
    const job = prepare(dir, repaired, `http://127.0.0.1:${(service.address() as AddressInfo).port}`);
    const worked = await cost('run', async () => {
      const options = ['--id', ID, '--start', '0', '--end', String(end), '--option', 'tolerate=100%'];
      assert((await polaris(['submit', ...options, ...job])) === 0, 'the job is accepted');
      assert((await polaris(['wait', ID])) === 3, 'the job ends as failed');
    });
    const listed = await cost('list', async () => {
      let next = every - 1;
      await polaris(['failures', ID, '-o', 'csv'], (line) => {
        if (line.startsWith('kind,')) return;
        assert(line.startsWith(`failed,${next},${next + 1},`), 'each failed point is listed once');
        next += every;
      });
      assert(next === end + every - 1, 'all failed points are listed');
      const { covered, missing } = await client.verify(ID);
      assert(!covered && missing.length === 0, 'all other points are done');
    });
    writeFileSync(repaired, '');
    const retried = await cost('retry', async () => {
      await polaris(['retry', ID]);
      assert((await polaris(['wait', ID])) === 0, 'the job is done');
      assert((await client.verify(ID)).covered, 'the job is verified');
    });
    if (hasRows) {
      let next = 0;
      await polaris(['result', ID, '-o', 'jsonl'], (line) =>
        assert(JSON.parse(line).n === next++, 'rows are in order'),
      );
      assert(next === end, 'each point has its row');
    }
    isProbing = false;
    await probing;
    const peakMb =
      Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${cluster.pid('n1')}/status`, 'utf8'))?.[1]) / 1_000;
    const node = `the node took ${peakMb.toFixed(0)} MB and answered within ${answerMsMax.toFixed(0)} ms`;
    return `${name}: ${failures} of ${end} points failed and were retried; CPU for each failure with its good points: ${worked}, ${listed}, ${retried}; ${node}`;
  } finally {
    isProbing = false;
    service.close().closeAllConnections();
    await cluster.stop();
    rmSync(dir, { recursive: true, force: true });
  }
}

const [name = 'million', count] = process.argv.slice(2);
const chosen = must(CASES[name], 'the case is one of those above');
process.stdout.write(`${await measure(name, { ...chosen, failures: Number(count ?? chosen.failures) })}\n`);
