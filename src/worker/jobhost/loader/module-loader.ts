/**
 * ModuleLoader: imports a job type that has a snapshot, installed or in place. tsx loads a type with TypeScript, and
 * Node.js any other. The hooks of Polaris only add the provided packages, and refuse files that have changed.
 *
 * An older Node.js runs import hooks in a further thread, which takes 60 ms and 8 MB. So JavaScript that needs no hooks
 * is imported without a loader, and a spare thread starts its hooks ahead.
 */
import nodeModule, { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { builtPath } from '../../../base/system/package.ts';
import type { Exports } from '../../../jobtype/export-mistakes.ts';
import type { HooksSetup } from './hooks-main.ts';
import { type ImportEdge, importHooks } from './import-hooks.ts';
import { PinnedFiles } from './pinned-files.ts';
import { PROVIDED_DIR } from './provided-packages.ts';
import { addRequireHooks } from './require-hooks.ts';
import { registerHooks } from './sync-hooks.ts';
import { registerTsx } from './tsx.ts';

export const HOOKS_ENTRY = 'src/worker/jobhost/loader/hooks-main';

let hooksPort: MessagePort | null = null;

/** Does in a spare thread what most types with a loader need. Nothing changes for job code until a loader is made. */
export function prepareLoader(): void {
  startHooksThread();
  createRequire(PROVIDED_DIR)(join(PROVIDED_DIR, 'polarisd/index.cjs'));
}

/** Starts the thread of the import hooks, if Node.js needs one. */
function startHooksThread(): void {
  if (registerHooks !== null || hooksPort !== null) return;
  const { port1, port2 } = new MessageChannel();
  hooksPort = port1;
  nodeModule.register(pathToFileURL(builtPath(`${HOOKS_ENTRY}.js`)), { data: port2, transferList: [port2] });
}

export class ModuleLoader {
  static #ofThread: ModuleLoader | null = null;
  readonly #hasTsx: boolean;
  readonly #ready: Promise<unknown>;
  readonly #edges: ImportEdge[] = [];

  /**
   * A thread has one job type, and so one loader.
   *
   * @param onImport gets the file of each observed import, which `edges` then lacks
   */
  static ofThread(setup: HooksSetup, onImport?: (file: string) => void): ModuleLoader {
    ModuleLoader.#ofThread ??= new ModuleLoader(setup, onImport);
    return ModuleLoader.#ofThread;
  }

  private constructor(setup: HooksSetup, onImport?: (file: string) => void) {
    const { tsx, requiredModules } = setup.snapshot;
    const pinned = new PinnedFiles(setup.installed, setup.snapshot);
    startHooksThread();
    hooksPort?.postMessage(setup);
    const observe = (edge: ImportEdge): void => {
      if (onImport !== undefined) onImport(edge[1]);
      else if (setup.isObserved) this.#edges.push(edge);
    };
    if (onImport !== undefined) hooksPort?.on('message', observe).unref();
    registerHooks?.(importHooks(() => pinned, observe));
    addRequireHooks(pinned);
    this.#hasTsx = tsx !== null;
    this.#ready = tsx !== null ? registerTsx(tsx) : Promise.all(hooksPort === null ? [] : requiredModules.map(link));
  }

  /** @param path real path @throws what the module throws */
  async import(path: string): Promise<Exports> {
    await this.#ready;
    const imported = await import(pathToFileURL(path).href);
    // If tsx has compiled the file to CommonJS, Node.js may have detected none of its exports.
    const all = this.#hasTsx ? createRequire(path).cache[path]?.exports : undefined;
    if (all === undefined || all !== imported.default) return imported;
    return all?.__esModule === true ? all : { default: all, ...all };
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

/**
 * Resolves the imports of an ES module without running it. Hooks in a further thread do not see those of a module that is
 * required, unless it is already linked. Node.js links a whole graph before it evaluates the first module, so the `throw`
 * ends the import in time. Errors are left to the call of `require`.
 */
async function link(path: string): Promise<void> {
  const source = `import "data:text/javascript,throw null"; import ${JSON.stringify(pathToFileURL(path).href)};`;
  await import(`data:text/javascript,${encodeURIComponent(source)}`).catch(() => {});
}
