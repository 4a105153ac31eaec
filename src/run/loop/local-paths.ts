/**
 * Paths relative to the folder that contains `.polaris/`, so that earlier calls are found after that folder has moved.
 */
import { dirname, join, resolve, sep } from 'node:path';
import { FOLDER } from '../folder/local-runs.ts';

/** Returns the folder that contains `.polaris/`, with a separator at its end. */
export function rootFolder(): string {
  return join(dirname(resolve(FOLDER)), sep);
}

/** Makes a path within the root folder relative, even in `--flag=PATH`. Any other text is returned unchanged. */
export function localPath(text: string): string {
  const root = rootFolder();
  const flag = /^-[^=]*=/.exec(text)?.[0] ?? '';
  const path = text.slice(flag.length);
  return `${path}${sep}`.startsWith(root) ? `${flag}.${sep}${path.slice(root.length)}` : text;
}
