/**
 * Describes a job type as it will be sent: a child process imports the bundle from a temporary folder.
 */

import { mkdirSync, mkdtempSync, realpathSync } from 'node:fs';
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

/** @param entry its index.ts or index.js, for errors @throws PolarisError BAD_CODE with file and line */
export async function describeFiles(
  files: readonly CodeFile[],
  fields: Partial<CodeManifest>,
  entry: string,
): Promise<{ readonly description: Description; readonly warnings: readonly string[] }> {
  const temporary = realpathSync(mkdtempSync(join(tmpdir(), 'polaris-code-')));
  const folder = join(temporary, 'code');
  try {
    linkWorkerPackages(temporary);
    await unpack(files, folder, new AbortController().signal);
    for (const path of namedFolders(fields)) mkdirSync(join(folder, path), { recursive: true });
    const cwd = join(folder, fields.cwd ?? '');
    const { description: described } = await describeAlone(join(folder, BUNDLE), { cwd }).catch(
      async (thrown: unknown) => {
        const problem = await loadProblem(folder, entry, thrown);
        throw badCode(/\bENOENT\b/.test(problem) ? `${problem}. ${NOT_SENT}` : problem, thrown);
      },
    );
    const { warning: _, ...description } = described;
    const warning = await typeWarning(folder, entry, described);
    return { description, warnings: warning === null ? [] : [warning] };
  } finally {
    await removeFolder(temporary);
  }
}
