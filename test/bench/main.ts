/**
 * `npm run bench`: measures Polaris beside its peers and writes docs/benchmarks.md.
 *
 *   npm run bench [-- [--runs 5] [--only WORD]…]
 *
 * Both sides of a row run at the same time and are measured in alternation, so that a slow moment of the machine meets both.
 * The page has the medians. A peer that is not installed is named and skipped. `--only` takes the rows whose file name
 * contains a word, and leaves the others on the page as they are. `--row FILE` prints one row and writes nothing.
 */
import '../support/no-cloud.ts';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { tableRow } from '../../chaos/report.ts';
import { errorText } from '../../src/base/errors.ts';
import { origin } from '../support/origin.ts';
import { type Benchmark, type Contender, median, type Session } from './benchmark.ts';

const ROWS = fileURLToPath(new URL('./rows', import.meta.url));
const PAGE = fileURLToPath(new URL('../../docs/benchmarks.md', import.meta.url));
const HEAD = `# Benchmarks

\`npm run bench\` writes this page: medians of Polaris and of a peer, measured in alternation on the same machine. A ratio is Polaris divided by its peer.

| what | Polaris | peer | ratio | goal | measured on |
| --- | --- | --- | --- | --- | --- |
`;

const FOOT = `
The speed of a shared virtual machine varies, and affects Polaris and its peer differently. A row can meet its goal in one run and miss it in the next.

## Where the time goes

- **No-op \`points()\`:** a crash repeats at most \`commitEvery\` points per slot, so each slot waits for a synced commit after 100 points. A larger \`commitEvery\` needs fewer commits.
- **\`exec\`, one program per point:** the peer has both cores for its programs. Polaris shares them with three nodes, which commit a lease and its end for each program.
- **Put of a dataset:** a node also parses the batches, and each copy is hashed before it is acknowledged.
- **CSV:** a node parses in one thread, hashes the result and stores it. Polars parses on all cores.
- **One command at a time:** a command costs one \`fdatasync\` per node, and one append and one reply per follower.
`;

interface Result {
  readonly polaris: number;
  /** Absent if there is no peer, or with the reason why it did not run. */
  readonly peer: number | string | null;
}

async function measure({ polaris, peer }: Benchmark, runs: number): Promise<Result> {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-bench-'));
  const sessions: Session[] = [];
  const open = async (contender: Contender, name: string): Promise<Session> => {
    const own = join(dir, name);
    mkdirSync(own);
    const session = await contender.open(own);
    sessions.push(session);
    return session;
  };
  try {
    const missing = peer === null ? null : await peer.missing();
    const ours = await open(polaris, 'polaris');
    const theirs = peer === null || missing !== null ? null : await open(peer, 'peer');
    const figures: { readonly ours: number[]; readonly theirs: number[] } = { ours: [], theirs: [] };
    for (let run = 0; run < runs; run++) {
      figures.ours.push(await ours.sample());
      if (theirs !== null) figures.theirs.push(await theirs.sample());
    }
    return { polaris: median(figures.ours), peer: theirs === null ? missing : median(figures.theirs) };
  } finally {
    for (const session of sessions.reverse()) await session.close();
    rmSync(dir, { recursive: true, force: true });
  }
}

function rowOf({ title, unit, goal, peer, remark }: Benchmark, result: Result): string {
  const isMeasured = typeof result.peer === 'number';
  const reached = typeof result.peer === 'number' ? result.polaris / result.peer : result.polaris;
  const peerCell =
    peer === null ? '–' : `${peer.name}: ${isMeasured ? figure(Number(result.peer), unit) : result.peer}`;
  const goalCell = goal === null ? '–' : verdictOn(goal, reached, { peer, unit, isMeasured });
  const ratio = isMeasured ? String(Number(reached.toPrecision(2))) : '–';
  const ownCell = `${figure(result.polaris, unit)}${remark === undefined ? '' : `; ${remark()}`}`;
  return tableRow([title, ownCell, peerCell, ratio, goalCell, origin()]);
}

function verdictOn(
  [direction, bound]: NonNullable<Benchmark['goal']>,
  reached: number,
  { peer, unit, isMeasured }: Pick<Benchmark, 'peer' | 'unit'> & { readonly isMeasured: boolean },
): string {
  const isMet = direction === 'at-least' ? reached >= bound : reached <= bound;
  const verdict = peer !== null && !isMeasured ? 'not measured' : isMet ? 'met' : 'not met';
  return `${direction === 'at-least' ? '≥' : '≤'} ${peer === null ? figure(bound, unit) : bound}: ${verdict}`;
}

function figure(value: number, unit: string): string {
  const rounded = value >= 100 ? Math.round(value) : Number(value.toPrecision(2));
  return `${rounded.toLocaleString('en-US')} ${unit}`;
}

/** Replaces the rows of these titles and keeps the order of the files. */
function writePage(rows: ReadonlyMap<string, string>, order: readonly string[]): void {
  const known = new Map<string, string>();
  for (const line of readPage().split('\n')) {
    const title = order.find((one) => line.startsWith(`| ${one} |`));
    if (title !== undefined) known.set(title, line);
  }
  const lines = order.flatMap((title) => rows.get(title) ?? known.get(title) ?? []);
  writeFileSync(PAGE, `${HEAD}${lines.join('\n')}\n${FOOT}`);
}

function readPage(): string {
  try {
    return readFileSync(PAGE, 'utf8');
  } catch {
    return '';
  }
}

async function benchmarkOf(file: string): Promise<Benchmark> {
  return ((await import(join(ROWS, file))) as { readonly benchmark: Benchmark }).benchmark;
}

/** Memory that earlier rows have left would slow down every program that a row starts. */
function rowInOwnProcess(file: string, runs: string): string {
  const args = [...process.execArgv, fileURLToPath(import.meta.url), '--row', file, '--runs', runs];
  return execFileSync(process.execPath, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trimEnd();
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      runs: { type: 'string', default: '5' },
      only: { type: 'string', multiple: true },
      row: { type: 'string' },
    },
  });
  if (values.row !== undefined) {
    const benchmark = await benchmarkOf(values.row);
    process.stdout.write(`${rowOf(benchmark, await measure(benchmark, Number(values.runs)))}\n`);
    return;
  }
  const titles = new Map<string, string>();
  for (const file of readdirSync(ROWS).toSorted()) titles.set(file, (await benchmarkOf(file)).title);
  for (const [file, title] of titles) {
    if (values.only?.some((word) => file.includes(word)) === false) continue;
    try {
      const row = rowInOwnProcess(file, values.runs);
      process.stdout.write(`${row}\n`);
      writePage(new Map([[title, row]]), [...titles.values()]);
    } catch (thrown) {
      // The other rows are still worth having.
      process.stderr.write(`${file}: ${errorText(thrown)}\n`);
      process.exitCode = 1;
    }
  }
}

await main();
