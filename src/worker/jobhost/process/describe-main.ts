/**
 * Entry point of the child process that imports job types and sends their descriptions, one after the other. The node
 * kills it after the last answer.
 */

import { realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { errorText } from '../../../base/errors.ts';
import { saveCodeCache } from '../../../base/system/compiled-code.ts';
import { ignoreDebuggerSignal } from '../../../base/system/debugger-signal.ts';
import { PACKAGE_DIR } from '../../../base/system/package.ts';
import { describeExports, exportsWarning } from '../../../jobtype/exported-type.ts';
import { ModuleLoader } from '../loader/module-loader.ts';
import type { DescribeOrder } from '../protocol/describe-messages.ts';
import { closeInheritedFiles } from '../protocol/inherited-files.ts';
import { restoreZone } from '../protocol/time-zone.ts';

/** Maximum wait for tsx to write its cache. Without the cache, the threads of the first job compile the files again. */
const CACHE_WRITE_MS_MAX = 1_000;
/** The frames of Node.js and tsx fill the default of 10, before that of the import that has failed. */
const STACK_FRAMES_MAX = 50;

async function main({ modules, snapshot }: DescribeOrder): Promise<void> {
  // As in a script, this is the exit code if an import awaits something that never happens.
  process.exitCode = 13;
  Error.stackTraceLimit = STACK_FRAMES_MAX;
  ignoreDebuggerSignal();
  closeInheritedFiles();
  if (snapshot === undefined) process.setSourceMapsEnabled(true);
  const loader = snapshot === undefined ? null : ModuleLoader.ofThread({ snapshot, isObserved: true });
  for (const module of modules) {
    const answer = await describe(module, loader);
    saveCodeCache();
    if (snapshot?.tsx) await filesWritten();
    process.send?.(answer);
  }
}

async function describe(module: string, loader: ModuleLoader | null): Promise<object> {
  try {
    const known = new Set(loader === null ? [] : loadedSoFar(loader));
    const exported = await (loader === null ? import(pathToFileURL(module).href) : loader.import(realpathSync(module)));
    const description = describeExports(exported);
    const loaded = loader === null ? [] : loadedBy(realpathSync(module), loader, known);
    return { ok: true, module, description, warning: exportsWarning(exported), loaded };
  } catch (thrown) {
    const place = placeIn(thrown);
    return { ok: false, error: place + errorText(thrown), lacksPlace: place === '' && thrown instanceof SyntaxError };
  } finally {
    // The next module must not inherit the zone.
    restoreZone();
  }
}

function loadedSoFar({ edges }: ModuleLoader): string[] {
  return [...edges.map(([, file]) => file), ...Object.keys(createRequire(PACKAGE_DIR).cache)];
}

/**
 * The files that a module has imported, directly or not.
 *
 * @param known the files that earlier job types have loaded, which this one may import too
 */
function loadedBy(entry: string, loader: ModuleLoader, known: ReadonlySet<string>): string[] {
  const importsOf = new Map<string | null, string[]>();
  for (const [importer, file] of loader.edges) importsOf.set(importer, [...(importsOf.get(importer) ?? []), file]);
  const { cache } = createRequire(entry);
  const reached = new Set([entry, ...loadedSoFar(loader).filter((file) => !known.has(file))]);
  for (const importer of reached) {
    for (const file of importsOf.get(importer) ?? []) reached.add(file);
    for (const { filename } of cache[importer]?.children ?? []) if (filename) reached.add(filename);
  }
  return [...reached];
}

async function filesWritten(): Promise<void> {
  const isWriting = (): boolean => process.getActiveResourcesInfo().includes('FSReqPromise');
  const untilMs = performance.now() + CACHE_WRITE_MS_MAX;
  while (isWriting() && performance.now() < untilMs) await sleep(1);
}

/**
 * Returns the first location in the job type's files from a stack trace, such as `/jobs/greet/index.js:12: `, or an
 * empty string.
 */
function placeIn(thrown: unknown): string {
  const stack = thrown instanceof Error ? (thrown.stack ?? '') : '';
  // Lines of compiled job types have plain paths.
  for (const [, place = '', line] of stack.matchAll(/(?<![^\s(])((?:file:\/\/)?\/[^\s()]+?):(\d+)/g)) {
    const path = place.startsWith('file:') ? fileURLToPath(place) : place;
    if (!path.includes('/node_modules/') && !path.startsWith(`${PACKAGE_DIR}/dist/`)) return `${path}:${line}: `;
  }
  return '';
}

// A job type may be a script too, which must not take the order for its arguments.
void main(JSON.parse(String(process.argv.pop())));
