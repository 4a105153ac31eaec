/**
 * What `polaris run` and the Master of `sql` tell each other about a backfill.
 *
 * Only the Master can reach the database, since the variables and secrets are those of its node. So the command sends a
 * submit without a statement, with its request in `planned.ask`. The preflight rejects the submit, and its error
 * carries the answer. No job is created.
 *
 * Invariant: no mark or answer has a credential, or is derived from one that is recognised.
 */
import { derivedId } from '../../base/ids/derived-id.ts';
import type { Json } from '../../base/types.ts';
import { canonicalJson } from '../../state/model/job-spec.ts';
import { type Fields, fieldDifferences, maskedAt, withoutCredentials } from './job-fields.ts';

/** Hashes that identify a table of one database. */
export type DatabaseMark = {
  /** This hash survives a restart of the server. */
  readonly address: string;
  /** This hash survives a change of the host name. */
  readonly server: string;
  /**
   * Distinguishes servers behind one address, such as a tunnel's. Absent if the server does not expose its identity.
   */
  readonly data?: string;
};

/** What tells the commands over one table apart. */
export type CommandMark = {
  /** The command's own run key. */
  readonly key: string;
  /** A hash of the range, the points, the input and the id that the command names. */
  readonly range: string;
  /** Version of the code that the command sends, or null if it sends none. */
  readonly code: string | null;
  /** False for an export, a check and at-least-once delivery, which store nothing in the database. */
  readonly isFenced: boolean;
};

/** `planned.run` in the metadata of a backfill of `polaris run`. */
export type RunMark = CommandMark & {
  /** The job that the mark belongs to. Resubmitted metadata carries another job's mark, which is ignored. */
  readonly job: string;
  readonly database: DatabaseMark;
  /** Names the plan. Jobs that began independently in two databases can have the same id, but not the same origin. */
  readonly origin: string;
  /** Fencing number: tasks may work only while the fence has the same one. */
  readonly owner: number;
  /** The job continues one that another folder or cluster began. Its epochs count from `owner` on. */
  readonly isTakeover?: true;
  /**
   * Set for a round of `--catch-up`, which covers only the rows beyond an earlier plan's `edge`, in that plan's key.
   */
  readonly after?: { readonly edge: string; readonly key: readonly PlannedColumn[] };
};

/** A key column at the time of planning. The plan's points are meaningless for a different column. */
export type PlannedColumn = { readonly name: string; readonly order: string };

/** The exact number of some rows, and a sum of the hashes of their keys. */
export type Census = { readonly count: number; readonly digest?: string };

/** The parts of the metadata field `planned` that are read outside of the job type. */
export type PlannedFacts = {
  readonly key?: readonly PlannedColumn[];
  readonly rows?: {
    readonly count: number;
    readonly isExact: boolean;
    /** Whether each row has a key of its own. */
    readonly isUnique: boolean;
    /** The size of the planned range; absent for a list of keys. */
    readonly points?: number;
    /** Where the keys of the plan end. */
    readonly edge: string;
    /** Absent if the table is too large. The digest is omitted if the keys have no gap for another key. */
    readonly census?: Census;
  };
  /** Set if the application may change the key of a row. `--catch-up` refuses with this text. */
  readonly warning?: string;
  readonly run?: RunMark;
};

export function plannedOf({ metadata }: { readonly metadata: unknown }): PlannedFacts {
  return (metadata as { readonly planned?: PlannedFacts } | null)?.planned ?? {};
}

/** What `--amend` accepts about the tables of a job: that they were rewritten, or even that they lack its rows. */
export type Acceptance = { readonly job: string; readonly what: 'rewrite' | 'loss' };

export type FenceQuestion = CommandMark & {
  /** The Master records this before it answers. */
  readonly accepts?: Acceptance;
  /** The key of the run that the command continues, and another key under which a stored job may have it. */
  readonly otherKeys: readonly string[];
  /** The `fieldsHash` of the command's metadata. */
  readonly fields: string;
  /** The statements say which rights another role needs to have run the same backfill. */
  readonly statements?: readonly string[];
  /** Whether a `twin` counts as the command's own job. */
  readonly takesTwin?: boolean;
  /** The jobs of the command that the folder or cluster has, newest first. */
  readonly jobs: readonly { readonly id: string; readonly run: Pick<RunMark, 'origin' | 'database'> | null }[];
};

/** A job that the database has a record of, and that has begun. */
export type RecordedJob = {
  readonly job: string;
  readonly origin: string;
  /** Points that are done, and the size of the range. */
  readonly done: number;
  readonly total: number;
  readonly isDone: boolean;
  /** Set if the fence counts no changed row. */
  readonly isUnchanged?: true;
  /** When the job ended, in ISO 8601; null if its Master was not notified. */
  readonly doneAt: string | null;
  /** Whether the job's first rows ran with different fields. */
  readonly isAmended?: boolean;
  /** Set if the job began without a name, and a name has taken it over. */
  readonly isAdopted?: true;
  /** Why this command cannot continue the job; null if it can. */
  readonly obstacle: 'amended' | 'code' | 'delivery' | 'deleted' | 'schema' | null;
};

export type FenceAnswer = {
  readonly database: DatabaseMark;
  /** The first job of the request that the fence knows, with the number of its done points. */
  readonly held: { readonly job: string; readonly done: number } | null;
  /** The newest job of the command. */
  readonly own: RecordedJob | null;
  /** The later job of the table, if `own` is unfinished and has changed no row. */
  readonly replacedBy?: string;
  /**
   * The newest job with the same fields and rows, but another key: its command had another user, token or spelling of
   * the address.
   */
  readonly twin?: RecordedJob | null;
  /** Jobs whose fence remains although their table has since been recreated, emptied or rewritten. */
  readonly outdated?: readonly string[];
  /**
   * A fence that this user cannot read, of a role that may have run the same backfill. The names are quoted for SQL.
   */
  readonly hidden?: { readonly schema: string; readonly role: string };
  /** Unfinished jobs whose stored progress does not name their table. */
  readonly older?: readonly string[];
  /** The newest job of the table, if it is unfinished and belongs to another command. */
  readonly other: RecordedJob | null;
  /** A job of the command that has progress without a plan. */
  readonly planless: string | null;
  /** The largest owner of any job of the table, and the largest epoch of `own`. */
  readonly ownerMax: number;
  readonly epochMax: number;
};

/** The limit on jobs in `older`. An answer is an error text, which is cut after 1,024 characters. */
export const OLDER_JOBS_MAX = 8;

const ANSWER = 'the fence answers ';

export function answerText(answer: FenceAnswer): string {
  return ANSWER + JSON.stringify(answer);
}

/** Extracts the answer from an error text. Returns null for a real error. */
export function answerIn(text: string): FenceAnswer | null {
  const at = text.indexOf(`${ANSWER}{`);
  return at < 0 ? null : JSON.parse(text.slice(at + ANSWER.length));
}

export function runMarkOf({ id, metadata }: { readonly id: string; readonly metadata: unknown }): RunMark | null {
  const { run } = plannedOf({ metadata });
  return run?.job === id ? run : null;
}

export function isSameDatabase(one: DatabaseMark, other: DatabaseMark): boolean {
  const hasOtherData = one.data !== undefined && other.data !== undefined && one.data !== other.data;
  return one.server === other.server || (one.address === other.address && !hasOtherData);
}

/** Fields that say where a backfill runs, and which checks it may fail. */
const NOT_OF_ROWS = ['url', 'table', 'fenceSchema', 'allow'];
/** These fields are hashed without masking, which could make two statements look alike. */
const SQL_FIELDS = ['select', 'statement', 'check'];

/** Returns a hash of what a backfill does with a row. Passwords, tokens, time-outs and speed do not count. */
export function fieldsHash(metadata: object): string {
  const fields = metadata as Fields;
  const parts = fieldDifferences('sql', fields['http'] === undefined ? {} : { http: {} }, fields)
    .filter(({ kind, path: [field = ''] }) => kind === 'work' && !NOT_OF_ROWS.includes(field))
    .map(({ path, after = null }): Json => {
      const value = SQL_FIELDS.includes(path.join('.'))
        ? withoutLayout(after)
        : maskedAt(path, withoutCredentials(after));
      return [path, value ?? null];
    });
  return derivedId('fields of a backfill', canonicalJson(parts));
}

function withoutLayout(sql: Json): Json {
  if (Array.isArray(sql)) return sql.map(withoutLayout);
  return typeof sql === 'string' ? sql.replace(/\s+/g, ' ').replace(/^ | ?;? ?$/g, '') : sql;
}
