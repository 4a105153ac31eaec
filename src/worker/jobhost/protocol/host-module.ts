/**
 * HostModule: the code of one job host or partition host, as the node provides it. Sent code is fetched and unpacked while the
 * process starts.
 */
import type { ModuleSetup } from './host-messages.ts';
import type { FailedSetUp } from './set-up.ts';

export interface HostModule {
  /** Of the module of an installed type. */
  readonly path: string | undefined;
  /** Calls one of the two, once: at once for an installed type. */
  whenReady(ready: (setup: ModuleSetup) => void, failed: (failed: FailedSetUp) => void): void;
  /** Makes the paths of sent code in a text relative, once that code is ready. */
  withoutFolder(text: string): string;
  /** The cached files may be damaged, so the next host gets them anew. */
  discard(): void;
  /** The process has ended. Called once. */
  release(): void;
}
