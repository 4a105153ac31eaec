/**
 * The interpreter behind `python3`, without the packages of the machine and without a wrapper such as that of pyenv.
 */
import { execFileSync } from 'node:child_process';

let path: string | undefined;

export function barePython(): readonly [string, ...string[]] {
  path ??= execFileSync('python3', ['-S', '-c', 'import sys; print(sys.executable)'], { encoding: 'utf8' }).trim();
  return [path, '-S'];
}
