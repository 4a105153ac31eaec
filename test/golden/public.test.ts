/**
 * Programs and scripts written against commit c1b8854 keep working: public.json has its commands and flags, and what
 * its HTTP API answered to one request per route. public-types.ts compares the exported types.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import { COMMANDS } from '../../src/cli/commands.ts';
import { connectionFlagsOf, findCommand } from '../../src/cli/terminal/command.ts';
import { run } from '../cli/fake-io.ts';
import { type RecordedApi, recordApi } from './public-api.ts';
import { type RecordedCli, recordCli } from './public-commands.ts';

interface Recorded {
  readonly commands: RecordedCli;
  readonly api: RecordedApi;
}

const THEN = JSON.parse(readFileSync(join(import.meta.dirname, 'public.json'), 'utf8')) as Recorded;

/** A command takes them, but its help does not list them. */
function connectionFlags(name: string): Record<string, unknown> {
  const { command } = findCommand(COMMANDS, name.split(' ').slice(1));
  const options = command === null ? {} : command.options;
  return Object.fromEntries(connectionFlagsOf(options).map((flag) => [`--${flag}`, options[flag]?.type]));
}

describe('the command line', () => {
  let now: RecordedCli;
  beforeAll(async () => {
    now = await recordCli(async (words) => (await run([...words, '--help'])).stdout);
  });

  test.each(Object.entries(THEN.commands))(
    '%s takes the arguments and flags that it took',
    (command, { usage, flags }) => {
      // An argument that had to be given may have become a list or optional, and optional arguments may follow.
      const taken = now[command]?.usage.replace(/ \[(fields|more)\.\.\]/, '').replaceAll(/\[(\w+)s\.\.\]/g, '<$1>');
      const forms = [taken, taken?.replace(/\[(\w+)\]/, '<$1>'), taken?.replace(/ \[\w+\]$/, '')];
      expect([now[command]?.usage, ...forms]).toContain(usage);
      // Further choices may follow.
      const kinds = Object.entries(flags).map(([flag, kind]) => [
        flag,
        kind.startsWith('choices: ') ? expect.stringContaining(kind) : kind,
      ]);
      expect({ ...now[command]?.flags, ...connectionFlags(command) }).toMatchObject(Object.fromEntries(kinds));
    },
  );
});

describe('the HTTP API', { tags: 'process' }, () => {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-public-'));
  let cluster: LocalCluster;
  let now: RecordedApi;
  beforeAll(async () => {
    cluster = await LocalCluster.create({ dir, nodes: [{ id: 'n1', role: 'voter', slots: 2 }] });
    cluster.start();
    await cluster.until('the worker of the node', async () => {
      const answer = await fetch(`${cluster.url('n1')}/v1/workers`).catch(() => null);
      return answer?.ok === true && (await answer.text()).includes('"id":"n1"') ? true : null;
    });
    now = await recordApi(cluster.url('n1'));
  });
  afterAll(async () => {
    await cluster.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  test.each(Object.entries(THEN.api))('%s answers with the fields that it had', (request, { status, type, fields }) => {
    const answer = now[request];
    expect(answer).toMatchObject({ status, type });
    for (const [path, types] of Object.entries(fields)) {
      const kinds = answer?.fields[path]?.split('|') ?? [];
      expect(kinds, `${path} is there`).not.toEqual([]);
      // A field that was null in the recording may have its value by now, and the other way round.
      const known = types.split('|');
      const fits = known.includes('null') || kinds.every((kind) => kind === 'null' || known.includes(kind));
      expect(fits, `${path} was ${types} and is ${kinds.join('|')}`).toBe(true);
    }
  });
});
