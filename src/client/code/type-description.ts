/**
 * Describes a job type as it will run: a child process imports the bundle from a temporary folder.
 */

import { mkdirSync, mkdtempSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { PROVIDED_PARTS } from '../../base/system/compiled-code.ts';
import { badCode, type CodeFile, type CodeManifest, namedFolders } from '../../jobtype/code/manifest.ts';
import type { Description } from '../../jobtype/exported-type.ts';
import { type Watch, watchFileOf } from '../../worker/jobhost/function/opened-record.ts';
import { removeFolder, unpack } from '../../worker/jobhost/node/code-files.ts';
import { loadProblem, typeWarning } from '../../worker/jobhost/node/load-problem.ts';
import { describeAlone } from '../../worker/jobhost/node/type-describer.ts';
import { linkWorkerPackages } from '../../worker/jobhost/node/worker-packages.ts';
import { BUNDLE } from './bundle.ts';

const NOT_SENT = 'Sent code runs in a copy without that file: install it as a job type, with --jobs DIR';

/** A module that exports `then` makes its `import()` give other exports: here, those of the type in its folder. */
const IMPORT_IN_PLACE = `const { importInPlace } = globalThis[Symbol.for('${PROVIDED_PARTS}')]('./in-place-main.js');
  const exported = await importInPlace(import.meta.dirname);
  export const then = (resolve) => resolve(exported);`;

interface TypeDescription {
  readonly description: Description;
  readonly warnings: readonly string[];
}

/** @param entry its index.ts or index.js, for errors @throws PolarisError BAD_CODE with file and line */
export function describeFiles(
  files: readonly CodeFile[],
  fields: Partial<CodeManifest>,
  entry: string,
): Promise<TypeDescription> {
  return describeCopy(files, entry, (folder) => {
    for (const path of namedFolders(fields)) mkdirSync(join(folder, path), { recursive: true });
    // The bundle changes the directory itself, since Node.js finds the preloads of NODE_OPTIONS from the present one.
    const enter = encodeURIComponent(`process.chdir(${JSON.stringify(join(folder, fields.cwd ?? ''))})`);
    const bundle = join(folder, BUNDLE);
    writeFileSync(bundle, `import "data:text/javascript,${enter}"; ${readFileSync(bundle, 'utf8')}`);
    return { module: bundle, ofMissingFile: `. ${NOT_SENT}` };
  });
}

/** Describes a type that runs in the working directory. @throws as `describeFiles` */
export function describeInPlace(files: readonly CodeFile[], entry: string, cwd?: string): Promise<TypeDescription> {
  return describeCopy(files, entry, (folder) => {
    const watch: Watch = { base: resolve(cwd ?? '.'), entryFolder: dirname(entry), folders: [], ignored: [] };
    writeFileSync(watchFileOf(folder), JSON.stringify(watch));
    const module = join(folder, 'import-in-place.mjs');
    writeFileSync(module, IMPORT_IN_PLACE);
    return { module, ofMissingFile: '', cwd };
  });
}

/** @param prepare gets the folder of the unpacked files */
async function describeCopy(
  files: readonly CodeFile[],
  entry: string,
  prepare: (folder: string) => { module: string; ofMissingFile: string; cwd?: string | undefined },
): Promise<TypeDescription> {
  const temporary = realpathSync(mkdtempSync(join(tmpdir(), 'polaris-code-')));
  const folder = join(temporary, 'code');
  try {
    linkWorkerPackages(temporary);
    await unpack(files, folder, new AbortController().signal);
    const { module, ofMissingFile, cwd } = prepare(folder);
    const { description: described } = await describeAlone(module, { cwd }).catch(async (thrown: unknown) => {
      const problem = await loadProblem(folder, entry, thrown);
      throw badCode(/\bENOENT\b/.test(problem) ? problem + ofMissingFile : problem, thrown);
    });
    const { warning: _, ...description } = described;
    const warning = await typeWarning(folder, entry, described);
    return { description, warnings: warning === null ? [] : [warning] };
  } finally {
    await removeFolder(temporary);
  }
}
