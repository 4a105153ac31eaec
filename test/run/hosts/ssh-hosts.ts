/**
 * Hosts with OpenSSH's server. Each has Polaris installed, sees the system read-only, and has its own empty home and
 * temporary folders. Its sshd listens on its own loopback, where only the ProxyCommand of `DIR/ssh_config` reaches it.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { Machine, quoted, until } from './machine.ts';

const ROOT = join(import.meta.dirname, '../../..');
const WRITABLE = [...new Set(['/root', '/tmp', '/var/tmp', '/dev/shm', tmpdir()])].map(quoted).join(' ');
const SSHD_CONFIG = `ListenAddress 127.0.0.1
HostKey /run/host_key
AuthorizedKeysFile /run/user_key.pub
PermitRootLogin prohibit-password
AllowUsers root
StrictModes no
SetEnv PATH=/run/bin:/usr/bin:/bin
`;

function bootScript(dir: string): string {
  return `mount --no-mtab -t tmpfs -o mode=755 run /run
mkdir /run/sshd /run/bin /run/polaris
cp ${quoted(dir)}/{host_key,user_key.pub,sshd_config} /run
touch /run/bin/node
mount --bind -o ro ${quoted(process.execPath)} /run/bin/node
mount --bind -o ro ${quoted(ROOT)} /run/polaris
printf '#!/bin/sh\\nexec node /run/polaris/${relative(ROOT, PROGRAM)} "$@"\\n' > /run/bin/polaris
chmod +x /run/bin/polaris
for folder in ${WRITABLE}; do mkdir -p "$folder"; mount -t tmpfs own "$folder"; done
mount -o remount,bind,ro /
"$(command -v sshd)" -f /run/sshd_config -E /run/sshd.log`;
}

export class SshHost {
  readonly machine: Machine;
  readonly prefix: string;
  readonly #dir: string;
  readonly #files: readonly string[];

  constructor(machine: Machine, dir: string, files: readonly string[]) {
    this.machine = machine;
    this.prefix = `ssh -F ${join(dir, 'ssh_config')} ${machine.name}`;
    this.#dir = dir;
    this.#files = files;
  }

  /** Kills the client that has logged in last. */
  killSsh(): void {
    process.kill(Number(readFileSync(join(this.#dir, `${this.machine.name}.pid`), 'utf8')), 'SIGKILL');
  }

  /** While its network is down, open connections are silent and new ones fail. */
  async setNetwork(state: 'up' | 'down'): Promise<void> {
    await this.machine.run(`ip link set lo ${state}`);
  }

  /** Returns the processes and files that it did not have at its start. */
  async leftovers(): Promise<string[]> {
    const files = (await filesOf(this.machine)).filter((path) => !this.#files.includes(path));
    return [...(await this.machine.processesBut(['sshd', 'sshd-session'])), ...files];
  }

  async openPorts(): Promise<number[]> {
    const table = await this.machine.run('ss --no-header --listening --numeric --tcp --udp');
    return [...table.matchAll(/:(\d+) /g)].map(([, port]) => Number(port)).toSorted((one, other) => one - other);
  }

  /** Returns a server of this process that listens on the loopback of the host. */
  async listen(port: number): Promise<Server> {
    const program = `const server = net.createServer().listen(${port}, '127.0.0.1', () => process.send('', server, () => process.exit()))`;
    const words = ['--target', String(this.machine.pid), '--net', process.execPath, '-e', program];
    const child = spawn('nsenter', words, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    const [[, server]] = await Promise.all([once(child, 'message'), once(child, 'exit')]);
    return server;
  }
}

async function filesOf(machine: Machine): Promise<string[]> {
  return (await machine.run(`find ${WRITABLE} -ignore_readdir_race || true`)).trimEnd().split('\n');
}

/** @param dir an empty directory, which gets the keys and the configuration */
export async function startSshHosts(dir: string, names: readonly string[]): Promise<SshHost[]> {
  for (const key of ['host_key', 'user_key']) {
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(dir, key)]);
  }
  writeFileSync(join(dir, 'known_hosts'), `* ${readFileSync(join(dir, 'host_key.pub'), 'utf8')}`);
  writeFileSync(join(dir, 'sshd_config'), SSHD_CONFIG);
  const machines = await Promise.all(names.map((name) => Machine.start(name, bootScript(dir))));
  const entries = machines.map(
    ({ name, pid }) => `Host ${name}\nProxyCommand nsenter --target ${pid} --net socat - TCP:127.0.0.1:22,nodelay\n`,
  );
  // The default key exchange takes 0.2 s of CPU time. No other name leads anywhere.
  const common = `Host *
ProxyCommand false
KexAlgorithms curve25519-sha256
IdentityFile ${dir}/user_key
IdentityAgent none
UserKnownHostsFile ${dir}/known_hosts
PermitLocalCommand yes
LocalCommand echo $PPID > ${dir}/%n.pid
`;
  writeFileSync(join(dir, 'ssh_config'), [...entries, common].join(''));
  return Promise.all(
    machines.map(async (machine) => {
      const host = new SshHost(machine, dir, await filesOf(machine));
      await until('sshd listens', async () => (await host.openPorts()).length > 0);
      return host;
    }),
  );
}
