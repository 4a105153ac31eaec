/**
 * ModuleLoader: imports an installed job type that has a snapshot, through hooks in both module systems.
 *
 * Node.js 20 runs import hooks in a further thread, which takes 60 ms and 8 MB. So JavaScript that needs no hooks is
 * imported without a loader, and a spare thread starts its hooks ahead. Later versions run them in the thread itself.
 */
import nodeModule, { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { builtPath } from '../../../base/system/package.ts';
import type { Exports } from '../../../jobtype/export-mistakes.ts';
import { provideBothDefaults } from './default-imports.ts';
import type { HooksSetup } from './hooks-main.ts';
import { type ImportEdge, type ImportHooks, importHooks } from './import-hooks.ts';
import { ModuleFinder } from './module-finder.ts';
import { PROVIDED_DIR } from './provided-packages.ts';
import { addRequireHooks } from './require-hooks.ts';

export const HOOKS_ENTRY = 'src/worker/jobhost/loader/hooks-main';

const { registerHooks } = nodeModule as { registerHooks?: (hooks: ImportHooks) => void };

let hooksPort: MessagePort | null = null;

/** Does in a spare thread what most types with a loader need. Nothing changes for job code until a loader is made. */
export function prepareLoader(): void {
  startHooksThread();
  createRequire(PROVIDED_DIR)(join(PROVIDED_DIR, 'polarisd/index.cjs'));
}

/** Starts the thread of the import hooks, if Node.js needs one. */
function startHooksThread(): void {
  if (registerHooks !== undefined || hooksPort !== null) return;
  const { port1, port2 } = new MessageChannel();
  hooksPort = port1;
  nodeModule.register(pathToFileURL(builtPath(`${HOOKS_ENTRY}.js`)), { data: port2, transferList: [port2] });
}

export class ModuleLoader {
  static #ofThread: ModuleLoader | null = null;
  readonly #finder: ModuleFinder;
  readonly #edges: ImportEdge[] = [];
  #warning: string | null = null;

  /** A thread has one job type, and so one loader. */
  static ofThread(setup: HooksSetup): ModuleLoader {
    ModuleLoader.#ofThread ??= new ModuleLoader(setup);
    return ModuleLoader.#ofThread;
  }

  private constructor(setup: HooksSetup) {
    const finder = new ModuleFinder(setup.snapshot);
    this.#finder = finder;
    // Source maps stay off for other job types, since Node.js would read those of all modules.
    if (finder.hasSources) process.setSourceMapsEnabled(true);
    startHooksThread();
    hooksPort?.postMessage(setup);
    const observe = (edge: ImportEdge): void => void (setup.isObserved && this.#edges.push(edge));
    registerHooks?.(importHooks(() => finder, observe));
    addRequireHooks(finder, (warning) => {
      this.#warning ??= warning;
    });
    provideBothDefaults();
  }

  /** @throws MixedRelease, and what the module throws */
  async import(path: string): Promise<Exports> {
    this.#finder.requireOneRelease();
    try {
      const { format = 'module' } = this.#finder.snapshot.modules[path] ?? {};
      if (format === 'module') return await import(pathToFileURL(path).href);
      const exported = createRequire(path)(path);
      return exported?.__esModule === true ? exported : { default: exported, ...exported };
    } finally {
      // The files may have been replaced during the import.
      this.#finder.requireOneRelease();
    }
  }

  /** The first warning about the imports so far. */
  get warning(): string | null {
    return this.#warning;
  }

  /** The imports so far, if they are observed. Those of `require` are not among them. */
  get edges(): readonly ImportEdge[] {
    while (hooksPort !== null) {
      const received = receiveMessageOnPort(hooksPort);
      if (received === undefined) break;
      this.#edges.push(received.message);
    }
    return this.#edges;
  }
}
