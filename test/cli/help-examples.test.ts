// @module-tag process
/**
 * The examples in the help of `node`, `cluster` and `worker` do what their captions claim. They run as real processes,
 * with free ports and a temporary directory in place of those that they name.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { takePorts } from '../../chaos/ports.ts';
import { must } from '../../src/base/assert.ts';
import { COMMANDS } from '../../src/cli/commands.ts';
import { examplesOf } from '../../src/cli/help.ts';
import { nameOf } from '../../src/cli/terminal/command.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { SETTINGS } from '../../src/node/config.ts';
import { NO_CLOUD } from '../support/no-cloud.ts';
import { NO_CLUSTER } from '../support/no-cluster.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';

const EXAMPLES = COMMANDS.filter((entry) => ['node', 'cluster', 'worker'].includes(nameOf(entry)))
  .flatMap((entry) => ('noun' in entry ? entry.verbs : [entry]))
  .flatMap((command) => examplesOf(command));

const CAPTIONS = {
  single: `a cluster of one node at http://${SETTINGS.listen.defaultText}`,
  peer: 'one of three nodes',
  worker: 'a worker that is not a voter',
  drain: 'w1 takes no more tasks',
  undrain: 'w1 takes tasks again',
  set: 'keep the records of more finished jobs',
  restore: 'then start polaris node with the same flags',
} as const;

const JOB = { name: 'exec', start: 0, end: 1, metadata: { command: ['true'] } };

function example(name: keyof typeof CAPTIONS): string {
  return must(
    EXAMPLES.find(({ purpose }) => purpose === CAPTIONS[name]),
    CAPTIONS[name],
  ).line;
}

/** Runs command lines. The default address and port 7071 both stand for the node that `client` asks. */
async function openTerminal() {
  const ports = await takePorts(3);
  const address = `127.0.0.1:${ports[0]}`;
  const cwd = testDirectory();
  const env = { ...process.env, ...NO_CLOUD, ...NO_CLUSTER, POLARIS_LISTEN: address, POLARIS_URL: `http://${address}` };
  const argumentsOf = (line: string): string[] => {
    const local = line.replaceAll(/:707(\d)/g, (_, digit: string) => `:${ports[Number(digit) - 1]}`);
    return [PROGRAM, ...local.replace('/var/lib/', '').split(' ').slice(1)];
  };
  return {
    client: new PolarisClient({ urls: [env.POLARIS_URL] }),
    run: (line: string) => promisify(execFile)(process.execPath, argumentsOf(line), { cwd, env }),
    /** Starts a node, and returns the function that kills it. */
    start(line: string, settings: Readonly<Record<string, string>> = {}): () => Promise<void> {
      const child = spawn(process.execPath, argumentsOf(line), { cwd, env: { ...env, ...settings }, stdio: 'ignore' });
      const exited = once(child, 'exit');
      const kill = async (): Promise<void> => {
        child.kill('SIGKILL');
        await exited;
      };
      onTestFinished(kill);
      return kill;
    },
  };
}

async function rolesOf(client: PolarisClient): Promise<string[]> {
  const { members } = await client.cluster();
  return members.map(({ role }) => role).sort();
}

test('the help has no example besides those that run here', () => {
  expect(EXAMPLES.map(({ purpose }) => purpose)).toEqual(Object.values(CAPTIONS));
});

test('three nodes with the same peers elect one leader', nightly(), async () => {
  const { client, start } = await openTerminal();
  for (const number of [1, 2, 3]) {
    start(example('peer').replace('--id n1', `--id n${number}`).replace(':7071 ', `:707${number} `));
  }
  await expect.poll(() => rolesOf(client)).toEqual(['follower', 'follower', 'leader']);
  await expect.poll(() => client.workers()).toHaveLength(3);
});

test('the worker takes tasks unless it is drained, and the cluster takes jobs without it', nightly(), async () => {
  const { client, run, start } = await openTerminal();
  start(example('single'), { POLARIS_SLOTS: '0' });
  const killWorker = start(example('worker'));
  await expect.poll(() => client.workers()).toContainEqual(expect.objectContaining({ id: 'w1' }));
  expect(await rolesOf(client)).toEqual(['leader']);

  await run(example('drain'));
  const { id } = await client.submit(JOB);
  expect((await run('polaris worker list')).stdout).toMatch(/^w1 .*drained/m);
  expect(await client.show(id)).toMatchObject({ state: 'pending' });
  await run(example('undrain'));
  expect(await client.wait(id)).toMatchObject({ state: 'done' });

  await killWorker();
  expect(await client.submit(JOB)).toMatchObject({ name: 'exec' });
});

test(
  'a single node leads, raises its limits on finished jobs, and has them again after a restore',
  nightly(),
  async () => {
    const { client, run, start } = await openTerminal();
    const kill = start(example('single'));
    await expect.poll(() => rolesOf(client)).toEqual(['leader']);

    const defaults = await client.limits();
    await run(example('set'));
    const raised = await client.limits();
    expect(raised.finishedJobs).toBeGreaterThan(defaults.finishedJobs);
    expect(raised.finishedDays).toBeGreaterThan(defaults.finishedDays);

    await run('polaris cluster backup FILE');
    await kill();
    await run(example('restore'));
    start(example('restore').replace('cluster restore FILE', 'node'));
    await expect.poll(() => client.limits()).toEqual(raised);
  },
);
