/**
 * Runs generated projects under Node.js or tsx, and in this build both installed and in place, and compares what they
 * observe. All use the Node.js that runs this file.
 *
 *   npm run projects -- [--seeds 50] [--from 1] [--batch 25]
 *
 * `--batch` seeds share a node. The exit code is 1 if a project has a mismatch.
 */
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { findMismatches } from './oracle.ts';
import { generateProject } from './project.ts';
import { runInPlace, runInstalled, runReference } from './runners.ts';

const { values: flags } = parseArgs({
  options: {
    seeds: { type: 'string', default: '50' },
    from: { type: 'string', default: '1' },
    batch: { type: 'string', default: '25' },
  },
});
const dir = realpathSync(mkdtempSync(join(tmpdir(), 'polaris-projects-')));
let ranCount = 0;

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

function integerOf(name: 'seeds' | 'from' | 'batch', min: number): number {
  const value = Number(flags[name]);
  if (!Number.isSafeInteger(value) || value < min) throw new Error(`--${name} must be an integer of at least ${min}`);
  return value;
}

/** Returns the number of projects without a mismatch. */
async function checkBatch(from: number, count: number): Promise<number> {
  const projects = Array.from({ length: count }, (_, at) => generateProject(from + at));
  const batchDir = join(dir, String(from));
  const [references, installed] = await Promise.all([
    runReference(projects, join(batchDir, 'reference')),
    runInstalled(projects, join(batchDir, 'installed')),
  ]);
  const inPlace = await runInPlace(projects, join(batchDir, 'in-place'));
  let agreeing = 0;
  for (const [at, { seed, layout }] of projects.entries()) {
    const outcomes = { reference: references[at]!, installed: installed[at]!, 'in-place': inPlace[at]! };
    if (outcomes.installed.kind === 'ran') ranCount++;
    writeFileSync(join(batchDir, `${layout.name}.json`), JSON.stringify(outcomes, null, 2));
    const mismatches = (['installed', 'in-place'] as const).flatMap((way) =>
      findMismatches(outcomes.reference, outcomes[way]).map((mismatch) => `${way}: ${mismatch}`),
    );
    if (mismatches.length === 0) {
      agreeing++;
      continue;
    }
    print(`seed ${seed}`);
    for (const mismatch of mismatches) print(`  ${mismatch}`);
    print(`  project: ${join(batchDir, 'reference', layout.name)}`);
    print(`  replay: npm run projects -- --from ${seed} --seeds 1`);
  }
  return agreeing;
}

const total = integerOf('seeds', 1);
const from = integerOf('from', 0);
const batchSize = integerOf('batch', 1);
let agreeing = 0;
for (let played = 0; played < total; played += batchSize) {
  const count = Math.min(batchSize, total - played);
  agreeing += await checkBatch(from + played, count);
  print(
    `${agreeing} of ${played + count} projects have no mismatch on Node.js ${process.versions.node} (${ranCount} ran)`,
  );
}
if (agreeing === total) {
  rmSync(dir, { recursive: true, force: true });
} else {
  print(`The projects, observations and logs are in ${dir}`);
  process.exitCode = 1;
}
