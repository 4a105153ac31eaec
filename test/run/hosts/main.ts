/**
 * Starts the hosts or the Slurm of the tests, to try `--on` by hand. It needs root and a build, and runs until it is
 * ended, or for two hours.
 *
 *   npx tsx test/cli/run/hosts/main.ts ssh|slurm [COUNT]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startSlurm } from './slurm.ts';
import { startSshHosts } from './ssh-hosts.ts';

const LIFE_MS = 2 * 3_600_000;

const [kind, count = '2'] = process.argv.slice(2);
const print = (line: string): boolean => process.stdout.write(`${line}\n`);
const dir = mkdtempSync(join(tmpdir(), 'polaris-hosts-'));
process.once('exit', () => rmSync(dir, { recursive: true, force: true }));
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit());
setTimeout(() => process.exit(), LIFE_MS);

if (kind === 'ssh') {
  const names = Array.from({ length: Number(count) }, (_, at) => `gpu${at + 1}`);
  for (const { prefix, machine } of await startSshHosts(dir, names)) {
    print(`--on '${prefix}'\n  cut it off: ${machine.entry.join(' ')} ip link set lo down`);
  }
} else if (kind === 'slurm') {
  const { login } = await startSlurm(dir, Number(count));
  print(`${login} sbatch -N ${count} --wrap 'polaris run … --on slurm'\n${login} squeue`);
} else {
  print('Usage: main.ts ssh|slurm [COUNT]');
  process.exit(2);
}
print(`To end it: kill ${process.pid}`);
