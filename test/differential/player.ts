/**
 * Plays a story with one build, in a new folder, and observes each command from outside.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Holder, RunFolder } from '../../src/run/folder/run-folder.ts';
import { NO_CLOUD } from '../support/no-cloud.ts';
import { NO_CLUSTER } from '../support/no-cluster.ts';
import { processEnd } from '../support/processes.ts';
import { barePython } from '../support/python-interpreter.ts';
import { FRONT_ENDS, type Invocation } from './front-ends.ts';
import type { Story } from './story.ts';
import { createTable, type Effects, startService, type Target } from './targets.ts';

/** A command takes about a second. This limit ends one that hangs. */
const COMMAND_TIMEOUT_MS = 120_000;
const POLL_MS = 25;

export interface Observation extends Effects {
  readonly exit: number | 'killed';
  /** The stdout of a killed command counts as empty, since the command may not have printed all that it has committed. */
  readonly stdout: string;
  /** Messages may change between releases, so they only explain a difference. */
  readonly stderr: string;
}

/** Returns the URL of an empty PostgreSQL database. */
export type CreateDatabase = () => Promise<string>;

/** @param tree is a built checkout */
export async function play(story: Story, tree: string, createDatabase: CreateDatabase): Promise<Observation[]> {
  const home = mkdtempSync(join(tmpdir(), 'polaris-story-'));
  const cwd = join(home, 'project');
  mkdirSync(cwd);
  const env = install(tree, home);
  const target = story.frontEnd === 'backfill' ? await createTable(await createDatabase()) : await startService();
  try {
    const observations: Observation[] = [];
    for (const command of story.commands) {
      const invocation = FRONT_ENDS[story.frontEnd](command, target.url);
      saveChanged(cwd, invocation.files);
      await target.prepare(command);
      const ended = await execute({ ...invocation, env: { ...env, ...invocation.env } }, cwd, target);
      observations.push({ ...ended, ...(await target.effects()) });
    }
    return observations;
  } finally {
    await target.close();
    // The job hosts of a killed node may still be writing.
    rmSync(home, { recursive: true, force: true, maxRetries: 10 });
  }
}

/** Returns the environment of a user who has the command, the npm package and the Python package of this tree. */
function install(tree: string, home: string): Readonly<Record<string, string>> {
  const bin = join(home, 'bin');
  for (const folder of [bin, join(home, 'node_modules')]) mkdirSync(folder);
  symlinkSync(tree, join(home, 'node_modules/polarisd'));
  const commands = { polaris: [process.execPath, join(tree, 'dist/bin/polaris.js')], python3: barePython() };
  for (const [name, words] of Object.entries(commands)) {
    writeFileSync(join(bin, name), `#!/bin/sh\nexec '${words.join("' '")}' "$@"\n`, { mode: 0o755 });
  }
  const PATH = [bin, dirname(process.execPath), process.env['PATH']].join(delimiter);
  return { ...NO_CLOUD, ...NO_CLUSTER, HOME: home, PATH, PYTHONPATH: join(tree, 'src/client/python') };
}

/** A file that the user has not edited keeps its time. */
function saveChanged(cwd: string, files: Invocation['files']): void {
  for (const [name, content] of Object.entries(files)) {
    const path = join(cwd, name);
    if (!existsSync(path) || readFileSync(path, 'utf8') !== content) writeFileSync(path, content);
  }
}

async function execute({ argv, env }: Invocation, cwd: string, target: Target): Promise<Omit<Observation, 'called'>> {
  const [program = '', ...args] = argv;
  const child = spawn(program, args, { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const ending = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  const deadline = Date.now() + COMMAND_TIMEOUT_MS;
  for (;;) {
    const ended = await Promise.race([ending, sleep(POLL_MS, null)]);
    if (ended !== null) return { exit: child.exitCode ?? 'killed', stdout: ended[0], stderr: ended[1] };
    const nodes = workingNodes(cwd);
    const isLate = Date.now() > deadline;
    if (!isLate && (nodes[0] === undefined || !(await target.isHolding(nodes[0])))) continue;
    // The node of a script is in a process group of its own.
    const others = nodes.map(({ pid }) => pid).filter((pid) => pid !== child.pid);
    for (const pid of [...others, -Number(child.pid)]) process.kill(pid, 'SIGKILL');
    const [[, stderr]] = await Promise.all([ending, ...others.map(processEnd)]);
    if (isLate) throw new Error(`${argv.join(' ')} has not ended within ${COMMAND_TIMEOUT_MS / 1_000} s:\n${stderr}`);
    return { exit: 'killed', stdout: '', stderr };
  }
}

function workingNodes(cwd: string): readonly Holder[] {
  const folder = new RunFolder(cwd);
  return folder.ids().flatMap((id) => {
    const holder = folder.holderOf(id);
    return holder?.isWorking === true ? [holder] : [];
  });
}
