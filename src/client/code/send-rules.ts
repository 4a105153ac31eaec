/**
 * SendRules: which files may be sent as code, and why not. The Python client has the same rules.
 */
import { existsSync, readdirSync, realpathSync, type Stats, statSync } from 'node:fs';
import { basename, dirname, join, relative, sep } from 'node:path';
import type { PolarisError } from '../../base/errors.ts';
import { ownOutputTest, statsAt } from '../../base/system/file-version.ts';
import { movedRunsDir } from '../../base/system/runs-dir.ts';
import { badCode } from '../../jobtype/code/manifest.ts';
import { GitIgnore } from './git-ignore.ts';
import { isWithin } from './paths.ts';

const SECRETS = /^\.env(?:\..*)?$/i;
/**
 * The files and folders in which common tools keep credentials, as the ends of their paths in lower case. A test checks
 * that polarisd/code/files.py has the same list.
 */
export const CREDENTIAL_STORES: readonly string[] = [
  '.aws',
  '.azure',
  '.boto',
  '.cache/huggingface/token',
  '.cargo/credentials',
  '.cargo/credentials.toml',
  '.config/gcloud',
  '.config/gh',
  '.config/rclone',
  '.databrickscfg',
  '.docker/config.json',
  '.gem/credentials',
  '.git-credentials',
  '.gnupg',
  '.kaggle',
  '.kube',
  '.m2/settings.xml',
  '.my.cnf',
  '.mylogin.cnf',
  '.netrc',
  '.npmrc',
  '.oci',
  '.password-store',
  '.pgpass',
  '.pypirc',
  '.s3cfg',
  '.ssh',
  '.streamlit/secrets.toml',
  '.terraform.d/credentials.tfrc.json',
  '.terraformrc',
  '.vault-token',
  '_netrc',
  'id_dsa',
  'id_ecdsa',
  'id_ed25519',
  'id_rsa',
];
const STORE_ENDS = CREDENTIAL_STORES.map((store) => `/${store}`);
const NOT_CODE = /^(?:\.git|\.polaris|__pycache__)$/i;
/** A virtual environment has one of these, whatever its name. */
const ENVIRONMENT_MARKS = ['pyvenv.cfg', 'conda-meta'];
/** The data directory of a node has all of these. It holds the code and the data of other jobs. */
const DATA_DIR_MARKS = ['log/CURRENT', 'mark'];
const IGNORED = '.gitignore leaves it out: add a rule with "!" for it there';

export class SendRules {
  /** Real path of the folder of the code. */
  readonly root: string;
  readonly gitIgnore: GitIgnore;
  readonly #folderBans = new Map<string, string | null>();
  readonly #runFolders = runFolders();
  readonly #isOwnOutput = ownOutputTest();

  /** @param cwd real path of the working directory @throws PolarisError BAD_CODE if the folder itself is never sent */
  constructor(root: string, cwd: string) {
    const ban = nameBan(root);
    if (ban !== null) throw badCode(`${root} cannot be sent, since ${ban}`);
    this.root = root;
    this.gitIgnore = GitIgnore.around(root, cwd);
  }

  /** Returns why the path is never sent, regardless of the user's rules, or null if it may be sent. */
  ban(path: string, stats: Stats): string | null {
    if (stats.isDirectory()) return this.#folderBan(path);
    if (!stats.isFile()) return 'it is not a regular file';
    if (this.#isOwnOutput(stats)) {
      return 'it is the output of this command';
    }
    return nameBan(path) ?? this.#folderBan(dirname(path));
  }

  /** Returns why the path is excluded, or null if it is sent. */
  reason(path: string, stats: Stats): string | null {
    return this.ban(path, stats) ?? (this.gitIgnore.ignores(path, stats.isDirectory()) ? IGNORED : null);
  }

  /** Like `reason`, but checks both the path and its target after resolving links. */
  reasonThroughLinks(path: string): string | null {
    const stats = statSync(path);
    return this.reason(realpathSync(path), stats) ?? this.reason(path, stats);
  }

  /**
   * Returns the error for a required file that cannot be sent.
   *
   * @param place where the code refers to the file, such as `score.ts:3: `
   */
  needed(path: string, reason: string, place = ''): PolarisError {
    return badCode(`${place}${relative(this.root, path)} is needed and cannot be sent, since ${reason}`);
  }

  /** Returns why a folder is never sent. The root and its parents are exempt, since a project may be anywhere. */
  #folderBan(folder: string): string | null {
    if (isWithin(folder, this.root)) return null;
    let ban = this.#folderBans.get(folder);
    if (ban === undefined) {
      ban = this.#folderBan(dirname(folder)) ?? nameBan(folder) ?? markBan(folder);
      if (this.#runFolders.includes(folder)) ban ??= `${basename(folder)} has the state of the runs`;
      this.#folderBans.set(folder, ban);
    }
    return ban;
  }
}

/** Whether the path itself is a store of credentials. The files in such a folder are not. */
export function isCredentialStore(path: string): boolean {
  const lower = `/${path.replaceAll(sep, '/').toLowerCase()}`;
  return STORE_ENDS.some((end) => lower.endsWith(end));
}

function nameBan(path: string): string | null {
  const name = basename(path);
  if (isCredentialStore(path))
    return `${name} may hold credentials: keep it on the workers, and name it by its path there`;
  if (SECRETS.test(name)) return `${name} may hold secrets: set its variables on the workers`;
  return NOT_CODE.test(name) ? `${name} is never sent` : null;
}

function markBan(folder: string): string | null {
  const has = (mark: string): boolean => existsSync(join(folder, mark));
  if (DATA_DIR_MARKS.every(has)) return `${basename(folder)} is the data directory of a node`;
  return ENVIRONMENT_MARKS.some(has) ? `${basename(folder)} is a virtual environment` : null;
}

/**
 * Returns the real paths of the run state if it was moved out of `.polaris`. The top directory is included unless the
 * user has other files in it.
 */
function runFolders(): readonly string[] {
  const moved = movedRunsDir(process.env);
  if (moved === null || !statsAt(moved)?.isDirectory()) return [];
  const top = realpathSync(moved);
  const isOwn = readdirSync(top).every((name) => name === 'runs' || name === '.gitignore');
  return [join(top, 'runs'), ...(isOwn ? [top] : [])];
}
