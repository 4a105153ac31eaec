/**
 * Work: what a run asks for, with its input read to the end, since the input is part of its identity.
 */

import type { CodeIdentity } from '../../jobtype/code/fingerprint.ts';
import type { RunMark } from '../../protocol/api/backfill-run.ts';
import type { Facts } from '../../rerun/facts.ts';
import type { RunClient } from './host.ts';
import type { Input, RowFiles } from './input.ts';
import type { RunJob } from './previous.ts';
import type { CodePaths, Submission } from './submission.ts';

export interface Work extends Command, Identity, ProgramVersions, History, CatchUpRound {}

/** What the user has asked for. The front end provides these fields. */
export interface Command {
  readonly request: Submission;
  /** Null without code. */
  readonly codePaths: CodePaths | null;
  /**
   * Returns the code in the form that the request does not use, unless that fails. Local JavaScript is archived
   * either to run in place, or to be sent, as with `--on`. A job with either form has the code of the command.
   */
  readonly otherArchive?: (() => Promise<CodeIdentity | undefined>) | undefined;
  /**
   * Returns the request that passes `{#}`, or `{point}` in `env`, on as text, as a stored run may do
   * (upgrade/former-keys.ts). Set only if the command has such a placeholder.
   */
  readonly unnumbered?: () => Submission;
  /** Null without an input, and for a dataset or stream of the cluster. */
  readonly input: Input | null;
  /** The value of `--run-name`. The key then follows from it alone. */
  readonly runName?: string | undefined;
  /** These are the values of `--on` and `--env`, which are no part of the key. */
  readonly machines?: { readonly on: readonly string[]; readonly env: readonly string[] } | undefined;
  readonly isAgain: boolean;
  readonly isReuse: boolean;
  readonly isAmend: boolean;
  readonly isDryRun: boolean;
}

/** The fields by which a command finds its jobs. describe-work.ts derives them. */
interface Identity {
  /** Equal for commands that are the same run. */
  readonly key: string;
  /** Stands for the content of the input in a key; null without an input. */
  readonly content: string | null;
  /**
   * The name of the input, by which the jobs of the command find each other; null if it has no rows that could be
   * compared.
   */
  readonly source: string | null;
  /** Null without `--files`. */
  readonly files: RowFiles | null;
}

/** A local program is not sent with its job, so labels record these versions. */
export interface ProgramVersions {
  /** The version of the program's script on this machine; null if there is none. */
  readonly programVersion: string | null;
  /** The files from which that version came. The rows may create further ones, as by compiling a program. */
  readonly programFiles?: readonly string[];
  /** The version of the exported functions of bash that a local program calls; null if there are none. */
  readonly functionsVersion: string | null;
}

/** What the search in previous/ has found out about earlier runs. */
interface History {
  /** Set if `key` belongs to a run that began with other fields. Holds that run's job, and the command's own key. */
  readonly adopted?: { readonly job: string; readonly ownKey: string };
  /**
   * The command's keys if `items.0` is not read as a list (cli/upgrade/former-body.ts). The database of a backfill may
   * know a job by one of them.
   */
  readonly formerKeys?: readonly string[];
  /**
   * Set for a name that has no job of its own: the key of the same command without the name, and whether the folder or
   * the cluster has had that run.
   */
  readonly unnamed?: { readonly key: string; readonly isKnown: boolean };
  /** The facts about previous jobs that were gathered before the node was opened. */
  readonly previous?: Partial<Facts<RunJob>>;
  /** The command has run before, and gets a new job that needs nothing of its run. */
  readonly isOutdated: boolean;
}

/** Only backfill/catch-up.ts sets these fields. */
interface CatchUpRound {
  /**
   * Set with `--catch-up`; `isAgain` applies to the first job. For later rounds, `after` is the edge where they begin.
   */
  readonly catchUp?: { readonly isAgain: boolean };
  readonly after?: NonNullable<RunMark['after']>;
  /** A later round of `--catch-up` is found by its id, but is kept and removed with the run of this name. */
  readonly partOfRun?: string | undefined;
}

/** What a cluster adds to the identity of a run. */
export interface Scope {
  readonly client: RunClient;
  readonly namespace: string;
}

/** Returns the id of the directory of a local run. */
export function runIdOf({ request, key }: Work): string {
  return request.id ?? key;
}
