/**
 * Runs generated projects under the reference, installed on a real node, or in place with `polaris run`. Each runner
 * writes its own copy of the projects, in which `polarisd` links to this checkout.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LocalCluster } from '../../../chaos/cluster.ts';
import { builtPath, PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { PolarisClient } from '../../../src/client/polaris-client.ts';
import type { Outcome } from './oracle.ts';
import { type Project, writeProject } from './project.ts';

const TSX = join(PACKAGE_DIR, 'node_modules/.bin/tsx');
const NODE = 'n1';
/** Bounds a run of about a second, since a job waits forever if its type loads only when the node starts. */
const RUN_MS_MAX = 30_000;
/** So long that a busy machine costs the worker no session, which would fail the only attempt of a job. */
const SESSION_TTL_MS = 60_000;
const RUN_FLAGS = '--start 0 --end 1 --slots 1 --option maxAttempts=1 -o jsonl'.split(' ');

const DRIVER = `import { pathToFileURL } from 'node:url';
const entry = await import(pathToFileURL(process.argv[2]).href);
const Client = entry.Client ?? entry.default.Client;
await new Client().work({ points: () => [0], emit: ([row]) => console.log(row.observation) });
`;

/** Runs JavaScript projects with Node.js, and TypeScript projects with tsx. */
export async function runReference(projects: readonly Project[], dir: string): Promise<Outcome[]> {
  mkdirSync(dir, { recursive: true });
  const driver = join(dir, 'driver.mjs');
  writeFileSync(driver, DRIVER);
  const outcomes: Outcome[] = [];
  for (const project of projects) {
    const { isTypeScript, tsconfig, modules } = project.layout;
    // A node provides an absent `polarisd`, so the reference always gets the link.
    const cwd = writeProject(project, dir, project.sdk === 'unused' ? null : PACKAGE_DIR);
    // tsx looks for tsconfig.json only from its working directory, so the flag names the nearest one.
    const flags = tsconfig === null ? [] : ['--tsconfig', join(tsconfig.folder, 'tsconfig.json')];
    const args = [...(isTypeScript ? [TSX, ...flags] : []), driver, modules[0]!.path];
    try {
      const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, timeout: RUN_MS_MAX });
      outcomes.push({ kind: 'ran', fields: JSON.parse(stdout) });
    } catch (error) {
      outcomes.push({ kind: 'failed', error: String(error) });
    }
  }
  return outcomes;
}

/** Runs each project with `polaris run ./jobs/NAME`, in its folder. */
export async function runInPlace(projects: readonly Project[], dir: string): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  for (const project of projects) {
    const cwd = writeProject(project, dir, project.sdk === 'linked' ? PACKAGE_DIR : null);
    const args = [builtPath('bin/polaris.js'), 'run', `./jobs/${project.layout.name}`, ...RUN_FLAGS];
    try {
      const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, timeout: RUN_MS_MAX });
      outcomes.push({ kind: 'ran', fields: JSON.parse(JSON.parse(stdout).observation) });
    } catch (error) {
      outcomes.push({ kind: 'failed', error: String(error) });
    }
  }
  return outcomes;
}

/** Runs all projects on one node of this build. */
export async function runInstalled(projects: readonly Project[], dir: string): Promise<Outcome[]> {
  const jobsDir = join(dir, 'jobs');
  mkdirSync(jobsDir, { recursive: true });
  for (const project of projects) {
    const { name } = project.layout;
    const root = writeProject(project, dir, project.sdk === 'linked' ? PACKAGE_DIR : null);
    symlinkSync(join(root, 'jobs', name), join(jobsDir, name));
  }
  const cluster = await LocalCluster.create({
    dir,
    nodes: [{ id: NODE, role: 'voter', slots: 1 }],
    flags: ['--jobs', jobsDir, '--session-ttl-ms', String(SESSION_TTL_MS)],
  });
  try {
    cluster.start();
    await cluster.until('the worker', async () => {
      if (!cluster.running(NODE)) throw new Error(`the node has ended: see ${cluster.logFile(NODE)}`);
      return (await cluster.status(NODE))?.workers?.[0] ?? null;
    });
    const client = new PolarisClient({ urls: [cluster.url(NODE)], onWarning: () => {} });
    const outcomes: Outcome[] = [];
    for (const { layout } of projects) {
      const failed = (error: unknown): Outcome => ({ kind: 'failed', error: String(error) });
      outcomes.push(await runJob(cluster, client, layout.name).catch(failed));
    }
    return outcomes;
  } finally {
    await cluster.stop('SIGTERM');
  }
}

/** @throws Error if the node refuses the job, or the job does not succeed */
async function runJob(cluster: LocalCluster, client: PolarisClient, name: string): Promise<Outcome> {
  const { id } = await client.submit({ name, start: 0, end: 1, options: { maxAttempts: 1 } });
  const deadline = AbortSignal.timeout(RUN_MS_MAX);
  const job = await cluster.until(`the job of ${name}`, async () => {
    const shown = await client.show(id);
    return (shown.state === 'pending' || shown.state === 'running') && !deadline.aborted ? null : shown;
  });
  if (job.state !== 'done') {
    const { failed } = await client.failures(id);
    // The cancel fails if the job has already ended.
    await client.cancel(id).catch(() => {});
    throw new Error(`the job is ${job.state}: ${failed[0]?.error ?? job.reason}`);
  }
  const table = await client.results.load(id);
  return { kind: 'ran', fields: JSON.parse(table.getChild('observation')!.get(0)) };
}
