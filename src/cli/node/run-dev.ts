/**
 * Starts the nodes of `polaris dev`, and ends them with this process.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { orNull } from '../../base/failures/or-null.ts';
import { availableCores } from '../../base/system/available-cores.ts';
import { ask } from '../../client/transport/exchange.ts';
import { SETTINGS } from '../../node/config.ts';
import { removeRoot, rootsIn, WRITTEN } from '../../worker/jobhost/node/code-removal.ts';
import { COMPILED_DIR } from '../../worker/jobhost/node/import-lists.ts';
import { type CliArguments, rejectValue, textOf } from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';
import { onSignals, STOP_SIGNALS } from '../terminal/stops.ts';
import { DevNode, nodeArguments } from './dev-node.ts';
import { choosePorts } from './dev-ports.ts';
import { typeFilesIn, type WatchedTypes, watchTypes } from './dev-types.ts';
import { INIT_ADVICE, runBelowReaper } from './reaper.ts';

/** More voters only make commits slower. */
const NODES_MAX = 7;
const LEADER_POLL_MS = 100;

export async function runDev(io: CliIo, args: CliArguments, nodesDefault: number): Promise<number> {
  const exit = await runBelowReaper();
  if (exit !== null) return exit;
  if (process.pid === 1) io.stderr.write(`polaris: ${INIT_ADVICE}\n`);
  const count = countOf(textOf(args, 'nodes') ?? String(nodesDefault));
  const kept = textOf(args, 'data-dir');
  const allowedHosts = textOf(args, 'allowed-hosts');
  const directory = kept ?? mkdtempSync(join(tmpdir(), 'polaris-dev-'));
  try {
    mkdirSync(directory, { recursive: true });
    const ports = await choosePorts(directory, count);
    const slots = textOf(args, 'slots') ?? String(Math.max(1, Math.floor(availableCores() / count)));
    const jobs = textOf(args, 'jobs');
    // Record the files before the nodes read them, so that no change is missed.
    const compiledDir = join(directory, 'n1', COMPILED_DIR);
    const types = jobs === null ? null : { directory: jobs, files: await typeFilesIn(jobs), compiledDir };
    const nodes = ports.map(
      (port, index) =>
        new DevNode(`n${index + 1}`, `http://127.0.0.1:${port}`, [
          ...nodeArguments({ index, ports, directory }),
          ...['--slots', slots, '--log-level', textOf(args, 'log-level') ?? 'warn'],
          ...(allowedHosts === null ? [] : ['--allowed-hosts', allowedHosts]),
          ...(jobs === null ? [] : ['--jobs', jobs]),
        ]),
    );
    return await superviseNodes(io, nodes, types);
  } finally {
    if (kept === null) await removeTemporary(directory);
  }
}

/**
 * Removes the data, except files that jobs have written into copies of their code. A warning has named their location.
 */
async function removeTemporary(directory: string): Promise<void> {
  const pathsIn = (folder: string) => (orNull(() => readdirSync(folder)) ?? []).map((name) => join(folder, name));
  const remove = (path: string) => rmSync(path, { recursive: true, force: true });
  for (const dataDir of pathsIn(directory)) {
    const written = join(dataDir, WRITTEN);
    // A node that was killed has left its copies.
    for (const root of rootsIn(dataDir)) await removeRoot(root, written);
    if (!existsSync(written)) remove(dataDir);
    else for (const path of pathsIn(dataDir)) if (path !== written) remove(path);
  }
  if (pathsIn(directory).length === 0) remove(directory);
}

/** Waits until all nodes have ended. Returns 0 if the user stopped them. */
async function superviseNodes(io: CliIo, nodes: readonly DevNode[], types: WatchedTypes | null): Promise<number> {
  const stopping = new AbortController();
  const stop = (): void => {
    const signal = stopping.signal.aborted ? 'SIGKILL' : 'SIGTERM';
    stopping.abort();
    for (const node of nodes) node.signal(signal);
  };
  const killAll = (): void => {
    for (const node of nodes) node.signal('SIGKILL');
  };
  const release = onSignals(STOP_SIGNALS, stop);
  process.once('exit', killAll);
  const allEnded = Promise.all(
    nodes.map(async (node) => {
      const how = await node.ended;
      if (!stopping.signal.aborted) io.stderr.write(`polaris: node ${node.id} ended unexpectedly: ${how}\n`);
    }),
  );
  try {
    const allGone = new AbortController();
    const ended = AbortSignal.any([stopping.signal, allGone.signal]);
    const announced = announceLeader(io, nodes, ended).then(() => types && reloadTypes(io, nodes, types, ended));
    await allEnded;
    allGone.abort();
    await announced;
    return stopping.signal.aborted ? 0 : 1;
  } finally {
    release();
    process.off('exit', killAll);
  }
}

/**
 * Restarts the nodes when job types have changed, since a node loads them when it starts. Nodes restart one at a time,
 * so that the others continue the jobs.
 */
async function reloadTypes(
  io: CliIo,
  nodes: readonly DevNode[],
  types: WatchedTypes,
  ended: AbortSignal,
): Promise<void> {
  const reload = async (names: readonly string[]): Promise<void> => {
    io.stderr.write(`polaris: ${names.join(', ')} changed: restarting the nodes\n`);
    for (const node of nodes) {
      if (ended.aborted) return;
      await node.restart();
      while (!ended.aborted && node.isRunning && !(await knowsLeader(node.url, ended))) await sleep(LEADER_POLL_MS);
    }
    if (ended.aborted) return;
    io.stderr.write('polaris: all nodes have the new code, and jobs that were running go on with it\n');
  };
  await watchTypes(types, reload, ended);
}

/** Prints the addresses of the nodes once the first running node, which clients contact, knows a leader. */
async function announceLeader(io: CliIo, nodes: readonly DevNode[], ended: AbortSignal): Promise<void> {
  while (!ended.aborted) {
    const node = nodes.find(({ isRunning }) => isRunning);
    if (node !== undefined && (await knowsLeader(node.url, ended))) {
      io.stdout.write(nodes.map(({ url }) => `${url}\n`).join(''));
      const url = nodes[0]?.url ?? node.url;
      io.stderr.write(`The cluster is up: see it at ${url}/ in a browser. Ctrl-C ends it. Try:\n${exampleFor(url)}\n`);
      return;
    }
    await sleep(LEADER_POLL_MS);
  }
}

function exampleFor(url: string): string {
  const where = url === SETTINGS.url.defaultText ? '' : ` --url ${url}`;
  return `polaris job submit exec --start 0 --end 100 --wait${where} -- echo {start} {end}`;
}

async function knowsLeader(url: string, ended: AbortSignal): Promise<boolean> {
  try {
    // This route needs no access token, which a cluster in --data-dir may require.
    const tried = await ask({ url }, { method: 'GET', path: '/readyz?verbose' }, { timeoutMs: 1_000, signal: ended });
    return tried.ok && tried.value.body.includes('[+]leader ok');
  } catch {
    // The command is ending.
    return false;
  }
}

function countOf(text: string): number {
  const count = Number(text);
  if (Number.isInteger(count) && count >= 1 && count <= NODES_MAX) return count;
  return rejectValue('nodes', `an integer from 1 to ${NODES_MAX}`, text);
}
