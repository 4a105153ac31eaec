// @module-tag process
/** `--on` with OpenSSH, to hosts that share no folder and no network with the command. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { must } from '../../../src/base/assert.ts';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { needs } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { nightly } from '../../support/tiers.ts';
import { Call, lastLine, writeScript } from '../calls.ts';
import { HeldService } from './held-service.ts';
import { type SshHost, startSshHosts } from './ssh-hosts.ts';

const ROWS = 40;
const SSH_PORT = 22;
/** Each look at a host starts programs there. */
const LOOK = { interval: 1_000 };

const FUNCTION = `export default async ({ id }, { params }) => (await fetch(params.url + id)).json();`;
const SCRIPT = `#!/bin/bash -e
exec 3<> /dev/tcp/127.0.0.1/$1
printf 'GET /%s HTTP/1.0\\r\\n\\r\\n' $2 >&3
grep square <&3
`;
const MAP = `import os, socket, sys, polarisd
def greet(name):
    print("greets", name)
    return f"{os.environ.get('GREETING')} {name} at {socket.gethostname()}"
if __name__ == "__main__":
    try: list(polarisd.map(greet, ["Ada", "Bob"], on=sys.argv[1], slots=0))
    except polarisd.PolarisError as error: print(error.code, "GREETING" in error.detail)
    print(list(polarisd.map(greet, ["Ada", "Bob"], on=["false", sys.argv[1]], slots=0, env=["GREETING"])))
    print(list(polarisd.map(greet, ["Ada", "Bob"], reuse=True)))
`;

const WORK = {
  'a function': (port: number) => ['./square.mjs', `params.url=http://127.0.0.1:${port}/`],
  'a program with --code': (port: number) => ['--code', 'tools', '--', './square', String(port), '{row.id}'],
  'HTTP calls': (port: number) => [
    ...['http', `url=http://127.0.0.1:${port}/{row.id}`, 'result.square=square'],
    ...['timeoutMs=300000', '--rate', '20/s'],
  ],
};

async function twoHosts(): Promise<readonly [SshHost, SshHost]> {
  const hosts = await startSshHosts(testDirectory(), ['gpu1', 'gpu2']);
  for (const { machine } of hosts) onTestFinished(() => machine.stop());
  return [must(hosts[0], 'a host'), must(hosts[1], 'a host')];
}

function project(rows = ROWS): string {
  const dir = testDirectory();
  writeFileSync(join(dir, 'rows.csv'), `id\n${Array.from({ length: rows }, (_, id) => `${id}\n`).join('')}`);
  writeFileSync(join(dir, 'square.mjs'), FUNCTION);
  mkdirSync(join(dir, 'tools'));
  writeFileSync(join(dir, 'tools/square'), SCRIPT, { mode: 0o755 });
  return dir;
}

function run(dir: string, prefixes: readonly string[], words: readonly string[]): Call {
  const on = prefixes.length === 0 ? [] : ['--slots', '0', ...prefixes.flatMap((prefix) => ['--on', prefix])];
  return new Call(dir, [process.execPath, PROGRAM, 'run', '--input', 'rows.csv', ...on, ...words]);
}

const withOneSlot = ({ prefix }: SshHost): string => `${prefix} env POLARIS_SLOTS=1`;

async function expectClean(...hosts: readonly SshHost[]): Promise<void> {
  for (const host of hosts) await expect.poll(() => host.leftovers(), LOOK).toEqual([]);
}

describe('over ssh', needs('namespaces', 'sshd'), () => {
  for (const [kind, wordsOf] of Object.entries(WORK)) {
    // The gate kills workers and runs behind other prefixes, in machines/on.test.ts.
    test(
      `a killed ssh, a host that is cut off and kill -9 change no output, and leave nothing on the hosts: ${kind}`,
      nightly(),
      async () => {
        const hosts = await twoHosts();
        const [killed, cutOff] = hosts;
        const service = await HeldService.start(hosts);
        const [dir, words] = [project(), ['-j', '2', ...wordsOf(service.port)]];
        const callsOf = (host: SshHost) => service.calls.filter((call) => call.host === host);

        service.pass(({ host }) => host !== null && callsOf(host).length <= 3);
        const first = run(dir, hosts.map(withOneSlot), words);
        await first.until(() => hosts.every((host) => service.heldOf(host).length > 0));
        for (const host of hosts) expect(await host.openPorts()).toEqual([SSH_PORT, service.port]);
        expect(await killed.leftovers()).not.toEqual([]);

        // Both sessions end in the same ten seconds. Only the prefix that is started again can take their rows.
        const lost = hosts.flatMap((host) => service.heldOf(host));
        const callsOfRow = (row: number): number => service.calls.filter((call) => call.row === row).length;
        const haveMoved = (): boolean => lost.every(({ row }) => callsOfRow(row) > 1);
        await cutOff.setNetwork('down');
        killed.killSsh();
        await first.until(() => hosts.every(({ prefix }) => first.stderr.includes(prefix)));
        await expectClean(cutOff);
        service.pass((call) => !lost.includes(call) && !haveMoved());
        await first.until(haveMoved);

        await first.kill();
        await expectClean(killed);

        await cutOff.setNetwork('up');
        service.pass(() => true);
        const second = await run(dir, [withOneSlot(cutOff)], words).ended;
        expect([second.exit, lastLine(second.stderr)]).toEqual([0, expect.stringContaining(`Verified: ${ROWS} of`)]);
        await expectClean(...hosts);
        expect(service.calls.filter(({ host }) => host === null)).toEqual([]);

        const local = await run(project(), [], words).ended;
        expect(local.stdout).toContain(String((ROWS - 1) ** 2));
        expect(second.stdout).toBe(local.stdout);
      },
    );
  }

  test('all hosts together keep to one rate, and a refused login stops no other host', async () => {
    const hosts = await twoHosts();
    const service = await HeldService.start(hosts);
    const refused = `${hosts[0].prefix} -l stranger -o BatchMode=yes`;
    // A larger task would hold the whole burst while its calls are held, and leave the other host no row.
    const work = [...WORK['HTTP calls'](service.port), '--option', 'taskSize=5'];
    const call = run(project(80), [...hosts.map(withOneSlot), refused], ['-j', '2', ...work]);
    await call.until(() => hosts.every((host) => service.heldOf(host).length > 0));
    service.pass(() => true);
    const { exit, stderr } = await call.ended;
    expect([exit, lastLine(stderr)]).toEqual([0, expect.stringContaining('none ran twice')]);
    expect(stderr).toMatch(/-l stranger.*Permission denied/);
    // After a burst of 20 rows, the rest takes three seconds. With that rate on each host, all would take two.
    const times = service.calls.map(({ atMs }) => atMs);
    expect(Math.max(...times) - Math.min(...times)).toBeGreaterThan(2_400);
  });

  test('a run without a usable host ends, and names each prefix with its cause', nightly(), async () => {
    const [one, other] = await twoHosts();
    await other.machine.run('rm /run/bin/polaris');
    const prefixes = [one.prefix, other.prefix, `${one.prefix} -l stranger`];
    const { exit, stdout, stderr } = await run(project(), prefixes, ['--', 'tools/square', '{row.id}']).ended;
    expect([exit, stdout]).toEqual([5, '']);
    expect(stderr).toMatch(/gpu1': .*--code/);
    expect(stderr).toMatch(/gpu2': .*polaris/);
    expect(stderr).toMatch(/stranger': .*password/);
    await expectClean(one, other);
  });

  test(
    'polarisd.map works on the hosts with the variables that it names, and ends without one',
    nightly(needs('python3')),
    async () => {
      const [host] = await twoHosts();
      const dir = testDirectory();
      writeFileSync(join(dir, 'main.py'), MAP);
      writeScript(dir, 'polaris', `exec node '${PROGRAM}' "$@"`);
      const variables = ['GREETING=hello', `PYTHONPATH=${join(PACKAGE_DIR, 'src/client/python')}`];
      const { exit, stdout, stderr } = await new Call(dir, [
        'env',
        ...variables,
        'python3',
        'main.py',
        withOneSlot(host),
      ]).ended;
      expect(exit, stderr).toBe(0);
      const answers = "['hello Ada at gpu1', 'hello Bob at gpu1']";
      expect(stdout).toBe(`NO_WORKER True\ngreets Ada\ngreets Bob\n${answers}\n${answers}\n`);
      expect(stderr).toContain('polaris: --on false: ');
      await expectClean(host);
    },
  );
});
