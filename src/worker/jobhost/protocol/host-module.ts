/**
 * HostModule: the code of one job host or partition host, as the node provides it. Sent code is fetched and unpacked
 * while the process starts.
 */
import type { ModuleSetup } from './host-messages.ts';
import type { FailedSetUp } from './set-up.ts';

export interface HostModule {
  /** Calls either `ready` or `failed`, once. For an installed type, the call is synchronous. */
  whenReady(ready: (setup: ModuleSetup) => void, failed: (failed: FailedSetUp) => void): void;
  /** Makes the paths of sent code in a text relative, once that code is ready. */
  withoutFolder(text: string): string;
  /** Drops the cached files, which may be damaged, so that they are fetched again for the next host. */
  discard(): void;
  /** Releases the code. Called once, after the process has ended. */
  release(): void;
}
