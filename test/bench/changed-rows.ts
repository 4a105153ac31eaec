/** A table, a function that does nothing with its rows, and edits of some of them, for the rows about `--reuse`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, createWriteStream, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { always, type Contender } from './benchmark.ts';
import { newFolder, POLARIS } from './local-run.ts';

export const CHANGED_ROWS = 10;
const PIECE_ROWS = 10_000;
const LOOK_MS = 20;

/** In each version, other values stand in rows that are spread over the table. */
export async function writeTable(dir: string, rows: number, version: number, changed = CHANGED_ROWS): Promise<void> {
  writeFileSync(join(dir, 'nothing.js'), 'export default () => ({ ok: true });\n');
  function* pieces(): Generator<string> {
    yield 'id,email,orders\n';
    for (let first = 0; first < rows; first += PIECE_ROWS) {
      const lineOf = (id: number) => `${id},user${id}@example.org,${id % (rows / changed) === 7 ? version : id % 50}\n`;
      yield Array.from({ length: PIECE_ROWS }, (_, at) => lineOf(first + at)).join('');
    }
  }
  await pipeline(pieces(), createWriteStream(join(dir, 'rows.csv')));
}

export interface Finished {
  readonly ms: number;
  /** The most that the process of the command had in memory. It has the node, but not the function. */
  readonly peakMib: number;
}

/** From file to file. @throws unless its last line has the expected text */
export async function runOverTable(dir: string, flags: readonly string[], expected: string): Promise<Finished> {
  const env = { ...process.env, POLARIS_URL: undefined, NODE_EXTRA_CA_CERTS: undefined };
  const out = openSync(join(dir, 'out.csv'), 'w');
  const words = [POLARIS, 'run', './nothing.js', '--input', 'rows.csv', ...flags];
  const begun = performance.now();
  const child = spawn(process.execPath, words, { cwd: dir, env, stdio: ['ignore', out, 'pipe'] });
  closeSync(out);
  let peakKib = 0;
  const looking = setInterval(() => {
    const status = child.exitCode === null ? readFileSync(`/proc/${child.pid}/status`, 'utf8') : '';
    peakKib = Math.max(peakKib, Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? 0));
  }, LOOK_MS);
  const [stderr, [code]] = await Promise.all([
    text(child.stderr!),
    once(child, 'exit').finally(() => clearInterval(looking)),
  ]);
  if (code !== 0 || !stderr.includes(expected)) throw new Error(`the run ended with ${code}: ${stderr}`);
  return { ms: performance.now() - begun, peakMib: peakKib / 1_024 };
}

/** After a first run over all rows, each call changes some of them and runs the command with `--reuse`. */
export async function reruns(dir: string, rows: number, changed = CHANGED_ROWS): Promise<() => Promise<Finished>> {
  let version = 0;
  await writeTable(dir, rows, version, changed);
  await runOverTable(dir, [], 'Verified');
  return async () => {
    await writeTable(dir, rows, ++version, changed);
    return runOverTable(dir, ['--reuse'], ` ${changed.toLocaleString('en')} ran, `);
  };
}

export function freshRuns(rows: number): Contender {
  const open = async (dir: string) => {
    const sample = async (): Promise<number> => {
      const folder = newFolder(dir);
      await writeTable(folder, rows, 0);
      return (await runOverTable(folder, [], 'Verified')).ms;
    };
    return { sample, close: async () => undefined };
  };
  return { name: 'a fresh run of a function that does nothing', missing: always, open };
}
