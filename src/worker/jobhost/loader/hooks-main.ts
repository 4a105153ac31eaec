/**
 * Entry point of the thread in which Node.js 20 runs the import hooks of another thread. That thread posts its setup
 * before it imports job code.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { importHooks } from './import-hooks.ts';
import { ModuleFinder } from './module-finder.ts';

export interface HooksSetup {
  /** The path of the snapshot, or null for the empty one. */
  readonly snapshot: string | null;
  /** Whether each `ImportEdge` is posted back. */
  readonly isObserved: boolean;
}

let port: MessagePort | null = null;
let active: { readonly finder: ModuleFinder; readonly isObserved: boolean } | null = null;

export function initialize(given: MessagePort): void {
  port = given;
}

function finderNow(): ModuleFinder | null {
  const setup: HooksSetup | undefined =
    active === null && port !== null ? receiveMessageOnPort(port)?.message : undefined;
  if (setup !== undefined) active = { finder: new ModuleFinder(setup.snapshot), isObserved: setup.isObserved };
  return active?.finder ?? null;
}

export const { resolve, load } = importHooks(finderNow, (edge) => {
  if (active?.isObserved === true) port?.postMessage(edge);
});
