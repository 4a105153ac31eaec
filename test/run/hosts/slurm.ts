/**
 * Slurm with several slurmd on the loopback of one test machine. Its nodes share all folders, as those of most clusters
 * do.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { Machine, quoted, until } from './machine.ts';

export const NODE_CPUS = 2;
const DAEMONS = ['munged', 'slurmctld', 'slurmscriptd', 'slurmd'];
const FIRST_PORT = 17_001;

/** A requeued job waits until the credentials of its last start have expired, which takes two minutes by default. */
function configOf(dir: string, nodes: readonly string[]): string {
  const lines = nodes.map(
    (name, at) => `NodeName=${name} NodeHostname=head NodeAddr=127.0.0.1 Port=${FIRST_PORT + at} CPUs=${NODE_CPUS}`,
  );
  return `ClusterName=test
SlurmctldHost=head(127.0.0.1)
AuthInfo=socket=/run/munge.socket,cred_expire=10
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
MailProg=/bin/true
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=sched_interval=1,batch_sched_delay=0
SlurmdParameters=config_overrides
StateSaveLocation=/run/state
SlurmdSpoolDir=/run/spool-%n
SlurmdPidFile=/run/%n.pid
SlurmctldLogFile=${dir}/slurmctld.log
SlurmdLogFile=${dir}/%n.log
${lines.join('\n')}
PartitionName=all Nodes=ALL Default=YES
`;
}

export interface Slurm {
  readonly machine: Machine;
  /** This program runs its arguments on the login node, in the current folder. */
  readonly login: string;
  /** Runs a script on the login node, and returns its stdout. */
  run(cwd: string, script: string): Promise<string>;
  /** Returns the processes other than those of Slurm itself. */
  leftovers(): Promise<string[]>;
}

/** @param dir an empty directory, which gets the configuration and the logs */
export async function startSlurm(dir: string, nodeCount: number): Promise<Slurm> {
  const nodes = Array.from({ length: nodeCount }, (_, at) => `node${at + 1}`);
  const [config, bin, login] = [join(dir, 'slurm.conf'), join(dir, 'bin'), join(dir, 'login')];
  writeFileSync(config, configOf(dir, nodes));
  writeFileSync(join(dir, 'munge.key'), randomBytes(128), { mode: 0o600 });
  writeFileSync(join(dir, 'hosts'), '127.0.0.1 localhost head\n');
  mkdirSync(bin);
  const polaris = `#!/bin/sh\nexec ${quoted(process.execPath)} ${quoted(PROGRAM)} "$@"\n`;
  writeFileSync(join(bin, 'polaris'), polaris, { mode: 0o755 });
  const machine = await Machine.start(
    'head',
    `mount --no-mtab -t tmpfs -o mode=755 run /run
mount --bind ${quoted(dir)}/hosts /etc/hosts
cp ${quoted(dir)}/munge.key /run
munged --socket /run/munge.socket --key-file /run/munge.key --pid-file /run/munge.pid --log-file /run/munge.log --seed-file /run/munge.seed
export SLURM_CONF=${quoted(config)}
slurmctld
for node in ${nodes.join(' ')}; do slurmd -N $node; done`,
  );
  const variables = `SLURM_CONF=${quoted(config)} PATH=${quoted(bin)}:"$PATH"`;
  writeFileSync(login, `#!/bin/sh\nexec ${machine.entry.join(' ')} env -C "$PWD" ${variables} "$@"\n`, { mode: 0o755 });
  const run = (cwd: string, script: string) => machine.run(`export ${variables}; cd ${quoted(cwd)} && ${script}`);
  await until('all nodes are idle', async () => (await run(dir, 'sinfo -h -o "%D %t"')) === `${nodeCount} idle\n`);
  return { machine, login, run, leftovers: () => machine.processesBut(DAEMONS) };
}
