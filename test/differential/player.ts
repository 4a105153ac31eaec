/**
 * Plays a story in a new folder, and observes each command from outside.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { orNull } from '../../src/base/failures/or-null.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import type { RunJson } from '../../src/cli/runs/runs-list.ts';
import { type Holder, RunFolder } from '../../src/run/folder/run-folder.ts';
import { NO_CLOUD } from '../support/no-cloud.ts';
import { NO_CLUSTER } from '../support/no-cluster.ts';
import { NO_SYNC } from '../support/no-sync.ts';
import { processEnd } from '../support/processes.ts';
import { barePython } from '../support/python-interpreter.ts';
import { createCluster, type StoryCluster } from './cluster.ts';
import { FRONT_ENDS, type Invocation, variablesOf } from './front-ends.ts';
import { type Command, outPathOf, type Step, type Story } from './story.ts';
import { createTable, type Effects, startService, type Target } from './targets.ts';

/** A command takes about a second. This limit ends one that hangs. */
const COMMAND_TIMEOUT_MS = 120_000;
const POLL_MS = 100;
const YEAR_MS = 365 * 24 * 3_600_000;

export interface Observation extends Effects {
  readonly exit: number | 'killed';
  /**
   * The stdout of a killed command counts as empty, since the command may not have printed all that it has committed.
   */
  readonly stdout: string;
  readonly stderr: string;
  /** The states that `polaris runs` lists after a spot check. */
  readonly listed?: readonly string[];
  /** The rows in the output file of this command, if its function appends to one. */
  readonly written?: readonly string[];
}

interface Shell {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
}

/** What only some stories need. */
export interface Supplies {
  /** Returns the URL of an empty PostgreSQL database. */
  createDatabase(): Promise<string>;
  /** Returns the built checkout of the last release. */
  release(): string;
}

export async function play(story: Story, { createDatabase, release }: Supplies): Promise<Observation[]> {
  const home = mkdtempSync(join(tmpdir(), 'polaris-story-'));
  const firstTree = story.beginsWithRelease ? release() : PACKAGE_DIR;
  let shell: Shell = { cwd: join(home, 'site/project'), env: install(firstTree, home) };
  mkdirSync(shell.cwd, { recursive: true });
  // The archives precede the first command, so that no time of their files shows a change.
  const archived = story.commands.filter(({ edits }) => edits.includes('older data'));
  for (const command of archived) archiveData(archiveOf(home, command), command);
  const target = story.frontEnd === 'backfill' ? await createTable(await createDatabase()) : await startService();
  // The node gives its workers the Python package of its own build.
  const nodeEnv = { ...shell.env, PYTHONPATH: undefined };
  const cluster = story.frontEnd === 'client' ? await createCluster(join(home, 'cluster'), nodeEnv) : undefined;
  try {
    await cluster?.start(firstTree);
    const observations: Observation[] = [];
    for (const [position, command] of story.commands.entries()) {
      if (position === 1 && story.beginsWithRelease) {
        shell = { ...shell, env: install(PACKAGE_DIR, home) };
        await cluster?.start(PACKAGE_DIR);
      }
      for (const step of command.steps) shell = await takeStep(step, shell, observations.at(-1), cluster);
      if (archived.includes(command)) shell = await takeOlderData(archiveOf(home, command), command, shell);
      const invocation = FRONT_ENDS[story.frontEnd](command, target.url);
      saveChanged(shell.cwd, invocation.files);
      await target.prepare(command);
      const env = {
        ...shell.env,
        ...variablesOf(command),
        ...invocation.env,
        ...(cluster && { POLARIS_URL: cluster.url }),
      };
      const ended = await execute({ ...invocation, env }, shell.cwd, target, cluster);
      if (ended.exit === 'killed' && cluster !== undefined) {
        // The job outlives its client, so a cancel must come before the job's end.
        if (story.commands[position + 1]?.steps.includes('cancel')) await cluster.cancelRunning();
        else target.release?.();
      }
      await cluster?.settle();
      const runs = command.isSpotCheck &&
        cluster === undefined && { listed: (await listRuns(shell)).map(({ state }) => state) };
      const output = command.style.sink !== undefined && { written: readOutput(shell.cwd, command) };
      observations.push({ ...ended, ...runs, ...output, ...(await target.effects()) });
    }
    return observations;
  } finally {
    await cluster?.close();
    await target.close();
    // The job hosts of a killed node may still be writing.
    rmSync(home, { recursive: true, force: true, maxRetries: 10 });
  }
}

async function takeStep(
  step: Step,
  shell: Shell,
  previous: Observation | undefined,
  cluster: StoryCluster | undefined,
): Promise<Shell> {
  switch (step) {
    case 'move': {
      const cwd = `${shell.cwd}-moved`;
      renameSync(shell.cwd, cwd);
      return { ...shell, cwd };
    }
    case 'cp -a':
    case 'cp -r': {
      const site = dirname(shell.cwd);
      await copy(step === 'cp -a' ? '-a' : '-r', site, `${site}-copy`);
      return { ...shell, cwd: join(`${site}-copy`, basename(shell.cwd)) };
    }
    case 'cancel': {
      const [newest] = previous?.exit === 'killed' && cluster === undefined ? await listRuns(shell) : [];
      // A loop may have been killed before it got a job.
      if (newest?.state === 'stopped' && newest.job !== null) await polaris(shell, 'job', 'cancel', newest.job);
      return shell;
    }
    case 'clean up':
    case 'remove all':
      if (cluster !== undefined) await cluster.remove(step === 'clean up' ? 'succeeded or cancelled' : 'all');
      else await polaris(shell, 'runs', 'remove', step === 'clean up' ? '--finished' : '--all');
      return shell;
  }
}

async function listRuns(shell: Shell): Promise<readonly RunJson[]> {
  return JSON.parse(await polaris(shell, 'runs', 'list', '-o', 'json'));
}

async function polaris(shell: Shell, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)('polaris', args, { ...shell, timeout: COMMAND_TIMEOUT_MS })).stdout;
}

/** Returns the environment of a user who has the command, the npm package and the Python package of this tree. */
function install(tree: string, home: string): Readonly<Record<string, string>> {
  const bin = join(home, 'bin');
  for (const folder of [bin, join(home, 'node_modules')]) mkdirSync(folder, { recursive: true });
  rmSync(join(home, 'node_modules/polarisd'), { force: true });
  symlinkSync(tree, join(home, 'node_modules/polarisd'));
  const commands = { polaris: [process.execPath, join(tree, 'dist/bin/polaris.js')], python3: barePython() };
  for (const [name, words] of Object.entries(commands)) {
    writeFileSync(join(bin, name), `#!/bin/sh\nexec '${words.join("' '")}' "$@"\n`, { mode: 0o755 });
  }
  const PATH = [bin, dirname(process.execPath), process.env['PATH']].join(delimiter);
  return { ...NO_CLOUD, ...NO_CLUSTER, ...NO_SYNC, HOME: home, PATH, PYTHONPATH: join(tree, 'src/client/python') };
}

/** A file that the user has not edited keeps its time. */
function saveChanged(cwd: string, files: Invocation['files']): void {
  for (const [name, content] of Object.entries(files)) {
    const path = join(cwd, name);
    mkdirSync(dirname(path), { recursive: true });
    if (!existsSync(path) || readFileSync(path, 'utf8') !== content) writeFileSync(path, content);
  }
}

function archiveOf(home: string, { data }: Command): string {
  return join(home, `archive${data}`);
}

/** Each version of the data is a year older than the one before it, and has the same size. */
function archiveData(archive: string, { data }: Command): void {
  const path = join(archive, 'data.txt');
  const time = new Date(Date.now() - data * YEAR_MS);
  mkdirSync(archive);
  writeFileSync(path, `data${data}`);
  utimesSync(path, time, time);
}

/** Brings the project and the archived data together, without a write to the data file. */
async function takeOlderData(archive: string, command: Command, shell: Shell): Promise<Shell> {
  const { dataFolder } = command.style;
  switch (dataFolder) {
    case '..':
      await copy('-a', shell.cwd, archive);
      return { ...shell, cwd: join(archive, basename(shell.cwd)) };
    case 'tables':
      rmSync(join(shell.cwd, dataFolder), { recursive: true });
      renameSync(archive, join(shell.cwd, dataFolder));
      return shell;
    default:
      renameSync(join(archive, 'data.txt'), join(shell.cwd, 'data.txt'));
      return shell;
  }
}

async function copy(flag: '-a' | '-r', from: string, to: string): Promise<void> {
  await promisify(execFile)('cp', [flag, from, to]);
}

function readOutput(cwd: string, command: Command): readonly string[] {
  const path = join(cwd, outPathOf(command));
  return existsSync(path) ? readFileSync(path, 'utf8').split('\n').filter(Boolean) : [];
}

async function execute(
  { argv, env }: Invocation,
  cwd: string,
  target: Target,
  cluster: StoryCluster | undefined,
): Promise<Omit<Observation, keyof Effects>> {
  const [program = '', ...args] = argv;
  const child = spawn(program, args, { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const ending = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  const deadline = Date.now() + COMMAND_TIMEOUT_MS;
  for (;;) {
    const ended = await Promise.race([ending, sleep(POLL_MS, null)]);
    if (ended !== null) return { exit: child.exitCode ?? 'killed', stdout: ended[0], stderr: ended[1] };
    const nodes = workingNodes(cwd);
    const isLate = Date.now() > deadline;
    const node = cluster ?? nodes[0];
    if (!isLate && (node === undefined || !(await target.isHolding(node)))) continue;
    // The node of a script is in a process group of its own.
    const others = nodes.map(({ pid }) => pid).filter((pid) => pid !== child.pid);
    const hosts = jobHosts(cwd);
    for (const pid of [...others, -Number(child.pid)]) process.kill(pid, 'SIGKILL');
    // Job hosts end themselves and delete their records. `cp` fails if a file disappears while it copies.
    const [[, stderr]] = await Promise.all([ending, ...[...others, ...hosts].map(processEnd)]);
    if (isLate) throw new Error(`${argv.join(' ')} has not ended within ${COMMAND_TIMEOUT_MS / 1_000} s:\n${stderr}`);
    return { exit: 'killed', stdout: '', stderr };
  }
}

/** The pids of the job hosts of the working nodes. */
function jobHosts(cwd: string): readonly number[] {
  const folder = new RunFolder(cwd);
  const working = folder.ids().filter((id) => folder.holderOf(id)?.isWorking === true);
  return working.flatMap((id) => orNull(() => readdirSync(join(folder.dataDirOf(id), 'hosts'))) ?? []).map(Number);
}

function workingNodes(cwd: string): readonly Holder[] {
  const folder = new RunFolder(cwd);
  return folder.ids().flatMap((id) => {
    const holder = folder.holderOf(id);
    return holder?.isWorking === true ? [holder] : [];
  });
}
