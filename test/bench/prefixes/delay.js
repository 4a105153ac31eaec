/**
 * `delay.js MS COMMAND…` runs the command, and delays its stdin and its stdout. Timers of one length keep their order.
 */
import { spawn } from 'node:child_process';

const [delayMs, program, ...words] = process.argv.slice(2);
const later = (run) => setTimeout(run, Number(delayMs));
const child = spawn(program, words, { stdio: ['pipe', 'pipe', 'inherit'] });
for (const [from, to] of [
  [process.stdin, child.stdin],
  [child.stdout, process.stdout],
]) {
  to.on('error', () => {});
  from.on('data', (chunk) => later(() => to.write(chunk))).on('end', () => later(() => to.end()));
}
child.on('close', (code) => later(() => process.exit(code ?? 1)));
