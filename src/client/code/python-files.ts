/**
 * Selects the files of a Python function, and has an interpreter parse them without running any.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PACKAGE_DIR } from '../../base/system/package.ts';
import { MIB } from '../../base/units.ts';
import type { SyntaxDigests } from '../../jobtype/code/fingerprint.ts';
import { pythonWords } from '../../worker/jobhost/function/python-command.ts';
import type { ArchiveOptions } from './code-source.ts';
import type { Selection } from './file-list.ts';
import { findUpward } from './paths.ts';

/** Timeout of the check, enough to parse thousands of files. After a timeout, errors surface on the workers. */
const PYTHON_CHECK_MS = 20_000;

/** Limit on the checker's output, which lists each imported file once. */
const CHECK_ANSWER_BYTES_MAX = 16 * MIB;
const CHECKER = join(PACKAGE_DIR, 'src/client/python/polarisd/source_check.py');

const SOURCE_OR_LOCK =
  /\.py$|\.py\.lock$|^requirements.*\.txt$|^(?:pyproject\.toml|(?:uv|poetry|pdm)\.lock|pylock\.toml|Pipfile(?:\.lock)?|\.python-version)$/;
/** `uv run` cannot build a project without the files that its pyproject.toml names. */
const OF_PROJECT = /^(?:README|LICENSE)/;

export const PYTHON_FILES: Selection = {
  file: (name, siblings) => SOURCE_OR_LOCK.test(name) || (OF_PROJECT.test(name) && siblings.has('pyproject.toml')),
  entersPackages: false,
  outerLinks: 'followed',
};

/** The folder from which the file is imported: the first that is not a package. */
export function pythonRoot(file: string): string {
  return findUpward(dirname(file), (folder) => !existsSync(join(folder, '__init__.py'))) ?? dirname(file);
}

export interface Checked {
  /** The error message, with file and line. */
  readonly error: string | null;
  /** The files below the root that the entry imports, directly or through others. */
  readonly imports: readonly { readonly path: string; readonly place: string }[];
  readonly syntax?: SyntaxDigests;
}

/**
 * Checks the sources and lists their imports. Without an interpreter, the result is empty. A command such as `uv run`
 * is not started, since it would install packages.
 */
export function checkPython(root: string, entry: string, python: ArchiveOptions['python']): Promise<Checked> {
  const [named = '', ...more] = pythonWords(python === undefined ? {} : { python });
  const interpreter = /(?:^|\/)python[\d.]*$/.test(named) && more.length === 0 ? named : 'python3';
  const limits = { timeout: PYTHON_CHECK_MS, maxBuffer: CHECK_ANSWER_BYTES_MAX };
  return new Promise((resolve) => {
    const child = execFile(interpreter, ['-I', '-S', CHECKER], limits, (error, answer) =>
      resolve(error === null && answer.startsWith('{') ? JSON.parse(answer) : { error: null, imports: [] }),
    );
    child.stdin?.on('error', () => {}).end(JSON.stringify({ root, entry }));
  });
}
