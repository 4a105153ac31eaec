/**
 * Entry point of the thread in which an older Node.js runs the import hooks of another thread. That thread posts its
 * setup before it imports job code.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { importHooks } from './import-hooks.ts';
import type { InstalledFile } from './installed-files.ts';
import { PinnedFiles } from './pinned-files.ts';
import type { Snapshot } from './snapshot.ts';

export interface HooksSetup {
  readonly snapshot: Snapshot;
  readonly installed?: readonly InstalledFile[] | undefined;
  /** Whether each `ImportEdge` is posted back. */
  readonly isObserved: boolean;
}

let port: MessagePort | null = null;
let active: { readonly pinned: PinnedFiles; readonly isObserved: boolean } | null = null;

export function initialize(given: MessagePort): void {
  port = given;
}

function pinnedNow(): PinnedFiles | null {
  const setup: HooksSetup | undefined =
    active === null && port !== null ? receiveMessageOnPort(port)?.message : undefined;
  if (setup === undefined) return active?.pinned ?? null;
  const { snapshot, installed, isObserved } = setup;
  // tsx is about to load in this thread too, which has its own variables (tsx.ts).
  if (snapshot.tsx !== null) process.env['TMPDIR'] = snapshot.tsx.cacheDir;
  active = { pinned: new PinnedFiles(installed, snapshot), isObserved };
  return active.pinned;
}

export const { resolve, load } = importHooks(pinnedNow, (edge) => {
  if (active?.isObserved === true) port?.postMessage(edge);
});
