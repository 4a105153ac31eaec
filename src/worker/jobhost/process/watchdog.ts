/**
 * The watchdog of a job host: a shell that kills the host's programs when the host dies. The node does that too, but
 * may have been killed at the same time.
 *
 * Only the host has the other end of the shell's stdin, so the input ends with the host. The shell then reads the
 * host's records (protocol/process-records.ts), which list the host and the programs that were running. So a program
 * costs no message. Each recorded process leads a session. A service that a program has left behind has its own.
 */
import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { ownChild } from '../protocol/started-processes.ts';

/** The last line of the input names the records. The second loop finds children with a group of their own. */
const SCRIPT = `
trap '' HUP INT TERM USR1 USR2
while IFS= read -r line; do records=$line; done
[ -f "$records" ] || exit
leaders=' '
while read -r line; do
  case $line in *'{"pid":'*) line=\${line#*:}; leaders="$leaders\${line%%,*} " ;; esac
done < "$records"
for leader in $leaders; do kill -s KILL -- "-$leader"; done
for stat in /proc/[0-9]*/stat; do
  read -r line < "$stat" || continue
  set -- \${line##*) }
  case $leaders in *" $4 "*) kill -s KILL "\${line%% *}" ;; esac
done`;

/** Starts the watchdog. Returns a function that tells it the file with the host's records. */
export function startWatchdog(): (recordsPath: string) => void {
  // In a session of its own, the shell survives a signal to the host's group.
  const shell = spawn('/bin/sh', ['-c', SCRIPT, 'polaris-watchdog'], {
    cwd: '/',
    env: {},
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  ownChild.pid = shell.pid;
  // Without a shell, the node or its next start still ends the programs.
  shell.on('error', () => {}).unref();
  (shell.stdin as Socket | null)?.on('error', () => {}).unref();
  return (recordsPath) => void shell.stdin?.write(`${recordsPath}\n`);
}
