/**
 * Entry point of the child process that imports job types and sends their descriptions, one after the other. The node
 * kills it after the last answer.
 */

import { realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { errorCodeOf, errorText } from '../../../base/errors.ts';
import { saveCodeCache } from '../../../base/system/compiled-code.ts';
import { ignoreDebuggerSignal } from '../../../base/system/debugger-signal.ts';
import { PACKAGE_DIR } from '../../../base/system/package.ts';
import { describeExports, exportsWarning } from '../../../jobtype/exported-type.ts';
import type { Reached } from '../loader/import-walk.ts';
import { ModuleLoader } from '../loader/module-loader.ts';
import type { DescribeOrder, LoadFailure } from '../protocol/describe-messages.ts';
import { closeInheritedFiles } from '../protocol/inherited-files.ts';
import { changedZoneWarning } from '../protocol/time-zone.ts';

async function main({ modules, snapshot }: DescribeOrder): Promise<void> {
  // As in a script, this is the exit code if an import awaits something that never happens.
  process.exitCode = 13;
  ignoreDebuggerSignal();
  closeInheritedFiles();
  if (snapshot === undefined) process.setSourceMapsEnabled(true);
  const loader = snapshot === undefined ? null : ModuleLoader.ofThread({ snapshot, isObserved: true });
  for (const module of modules) {
    const answer = await describe(module, loader);
    saveCodeCache();
    process.send?.(answer);
  }
}

async function describe(module: string, loader: ModuleLoader | null): Promise<object> {
  let isLoaded = false;
  try {
    const exported = await (loader === null ? import(pathToFileURL(module).href) : loader.import(module));
    isLoaded = true;
    const ofZone = changedZoneWarning(false);
    const description = describeExports(exported);
    const loaded = loader === null ? [] : loadedBy(realpathSync(module), loader);
    return { ok: true, module, description, warning: exportsWarning(exported) ?? ofZone ?? loader?.warning, loaded };
  } catch (thrown) {
    // The next module must not inherit the zone.
    changedZoneWarning(false);
    return { ok: false, error: placeIn(thrown) + errorText(thrown), failure: isLoaded ? 'exports' : failureOf(thrown) };
  }
}

/** The files that a module has imported, directly or not. An earlier job type may have loaded them first. */
function loadedBy(entry: string, { edges }: ModuleLoader): Reached[] {
  const importsOf = new Map<string, string[]>();
  for (const [importer, file] of edges) importsOf.set(importer, [...(importsOf.get(importer) ?? []), file]);
  const { cache } = createRequire(entry);
  const reached = new Map<string, Reached['kind']>([[entry, 'import']]);
  for (const importer of reached.keys()) {
    for (const file of importsOf.get(importer) ?? []) if (!reached.has(file)) reached.set(file, 'import');
    for (const { filename } of cache[importer]?.children ?? []) if (filename) reached.set(filename, 'require');
  }
  return Array.from(reached, ([file, kind]) => ({ file, kind }));
}

function failureOf(thrown: unknown): LoadFailure {
  const isOfNode = /MODULE_NOT_FOUND$|^ERR_(?:\w*IMPORT|REQUIRE|PACKAGE|UNKNOWN_FILE_EXTENSION)/;
  const isOfCompiler = thrown instanceof Error && 'errors' in thrown && 'warnings' in thrown;
  if (thrown instanceof SyntaxError || isOfCompiler || isOfNode.test(String(errorCodeOf(thrown)))) return 'link';
  return thrown instanceof ReferenceError || thrown instanceof TypeError ? 'value' : 'thrown';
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
