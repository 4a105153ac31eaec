/**
 * Describes a sent job type as it will run: a child process imports the bundle from a temporary folder.
 */

import { mkdirSync, mkdtempSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { badCode, type CodeFile, type CodeManifest, namedFolders } from '../../jobtype/code/manifest.ts';
import type { Description } from '../../jobtype/exported-type.ts';
import { removeFolder, unpack } from '../../worker/jobhost/node/code-files.ts';
import { loadProblem, typeWarning } from '../../worker/jobhost/node/load-problem.ts';
import { describeAlone } from '../../worker/jobhost/node/type-describer.ts';
import { linkWorkerPackages } from '../../worker/jobhost/node/worker-packages.ts';
import { BUNDLE } from './bundle.ts';

const NOT_SENT = 'Sent code runs in a copy without that file: install it as a job type, with --jobs DIR';

export interface TypeDescription {
  readonly description: Description;
  readonly warnings: readonly string[];
}

/** @param entry its index.ts or index.js, for errors @throws PolarisError BAD_CODE with file and line */
export async function describeFiles(
  files: readonly CodeFile[],
  fields: Partial<CodeManifest>,
  entry: string,
): Promise<TypeDescription> {
  const temporary = realpathSync(mkdtempSync(join(tmpdir(), 'polaris-code-')));
  const folder = join(temporary, 'code');
  try {
    linkWorkerPackages(temporary);
    await unpack(files, folder, new AbortController().signal);
    for (const path of namedFolders(fields)) mkdirSync(join(folder, path), { recursive: true });
    // The bundle changes the directory itself, since Node.js finds the preloads of NODE_OPTIONS from the present one.
    const enter = encodeURIComponent(`process.chdir(${JSON.stringify(join(folder, fields.cwd ?? ''))})`);
    const bundle = join(folder, BUNDLE);
    writeFileSync(bundle, `import "data:text/javascript,${enter}"; ${readFileSync(bundle, 'utf8')}`);
    const { description: described } = await describeAlone(bundle, {}).catch(async (thrown: unknown) => {
      const problem = await loadProblem(folder, entry, thrown);
      throw badCode(/\bENOENT\b/.test(problem) ? `${problem}. ${NOT_SENT}` : problem, thrown);
    });
    const { warning: _, ...description } = described;
    const warning = await typeWarning(folder, entry, described);
    return { description, warnings: warning === null ? [] : [warning] };
  } finally {
    await removeFolder(temporary);
  }
}
