/**
 * The import hooks of a function that runs in place. They resolve what its module imports from the user's folder, or
 * else from the job's copy, where `polarisd` is found. They refuse to load a second copy of a module that is already in
 * the bundle. The function's thread reads each of the user's files before it is loaded, since only the reads of that
 * thread are watched.
 *
 * An older Node.js runs hooks in a thread of their own, and a newer one in the importing thread (loader/sync-hooks.ts).
 */
import { readFileSync } from 'node:fs';
import nodeModule from 'node:module';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { orNull } from '../../../base/failures/or-null.ts';
import { registerHooks } from '../loader/sync-hooks.ts';

interface HookOptions {
  /** The URL of the module in the job's copy. */
  readonly url: string;
  /** The URL of the user's folder. */
  readonly origin: string;
  /** The errors for the URLs that must not be imported. */
  readonly errors: ReadonlyMap<string, string>;
}

interface ResolveContext {
  readonly parentURL: string | undefined;
  readonly conditions: Iterable<string>;
}
type Resolve = (specifier: string, context: ResolveContext) => { readonly url: string };
type ResolveHook = (specifier: string, context: ResolveContext, next: Resolve) => ReturnType<Resolve>;

/**
 * Maximum wait of a hook for the importing thread to read a file. Node.js 22 blocks that thread during some imports. It
 * then reads the file right after the import.
 */
const READ_MS_MAX = 100;

const HOOKS = `let given;
  export const initialize = (data) => void (given = data);
  export async function resolve(specifier, context, next) {
    const from = (parentURL) => next(specifier, { ...context, parentURL });
    const found = await (context.parentURL === given.url
      ? from(given.origin).catch((thrown) => from(given.url).catch(() => Promise.reject(thrown)))
      : next(specifier, context));
    if (given.errors.has(found.url)) throw new Error(given.errors.get(found.url));
    return found;
  }
  export async function load(url, context, next) {
    if (url.startsWith('file:') && !url.includes('/node_modules/')) {
      const { port1, port2: reply } = new MessageChannel();
      given.port.postMessage({ url, reply }, [reply]);
      await new Promise((done) => port1.once('message', done) && setTimeout(done, ${READ_MS_MAX}));
      port1.close();
    }
    return next(url, context);
  }`;

export function registerImportHooks(options: HookOptions): void {
  if (registerHooks === null) registerInOwnThread(options);
  else registerHooks({ resolve: resolveHook(options) });
}

function resolveHook({ url, origin, errors }: HookOptions): ResolveHook {
  return (specifier, context, next) => {
    // These hooks also get the calls of `require`, which find their files without help.
    if (![...context.conditions].includes('import')) return next(specifier, context);
    const from = (parentURL: string) => next(specifier, { ...context, parentURL });
    const found =
      context.parentURL === url
        ? (orNull(() => from(origin)) ?? orNull(() => from(url)) ?? from(origin))
        : next(specifier, context);
    if (errors.has(found.url)) throw new Error(errors.get(found.url));
    if (found.url.startsWith('file:') && !found.url.includes('/node_modules/')) read(found.url);
    return found;
  };
}

function registerInOwnThread(options: HookOptions): void {
  const { port1, port2: port } = new MessageChannel();
  port1.on('message', (loaded: { readonly url: string; readonly reply: MessagePort }) => {
    read(loaded.url);
    loaded.reply.postMessage(null);
  });
  nodeModule.register(`data:text/javascript,${encodeURIComponent(HOOKS)}`, {
    data: { ...options, port },
    transferList: [port],
  });
}

function read(url: string): void {
  orNull(() => readFileSync(new URL(url)));
}
