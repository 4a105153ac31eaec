/**
 * The rules for differences that cannot change an answer.
 */
import { type Mutant, mutantsOf, test } from './mutant.ts';

const OF_MAPPERS = 'test/client/loop/normalized.test.ts';
const OF_RECORDS = 'test/run/loop/normalized-call.test.ts';
const PYTHON = test('test/client/python/normalized.test.ts', 'Python leaves out only what cannot change an answer');
const MASKED = test(OF_MAPPERS, 'only credentials and assigned values are masked');
const UNREAD = test(OF_MAPPERS, 'a script may collect answers in a field that its mapper never names');
const READ = test(OF_MAPPERS, 'a field counts unless it is proven to be unread');
const CONNECTIONS = test(OF_MAPPERS, 'connections are no change at any depth, but collected objects are');
const SWEEP = test(OF_RECORDS, 'the calls of a sweep keep their own records');
const RENEWAL = test(OF_RECORDS, 'a credential is renewed only for an unfinished call of one account');
const IDS = test(OF_RECORDS, 'the id of a job counts only if the rows have used it, or may have');
const SCRATCH = test(OF_RECORDS, 'a scratch folder with files of done rows counts if its path changes');
const FORMER = test(OF_RECORDS, 'a record of release 0.5.0 is compared with its own masks');
const TEMPORARY = test(
  'test/run/scratch-files.test.ts',
  'the temporary file of a slow row and the logs are not recorded',
);
const OF_STARTS = 'test/run/loop/starts.test.ts';
const NAMED = test(OF_STARTS, 'names an unread field that differs, for as long as those answers are kept');
const AMENDED = test(OF_STARTS, 'names what amend accepts, and not its value');
const TOKENS = test(OF_STARTS, 'names a renewed token, and a token that is no credential may not change');
const OUTPUT = test(OF_STARTS, 'an output that is named by an unread field may not change, but a log may');
const WRITTEN = test(OF_STARTS, 'is a change if an older file replaces the one that the script has written');

const LOOP = 'src/client/loop';
const CODE = 'src/client/python/polarisd/code';
const RECORDS = 'src/run/loop/normalized-call.ts';
const ACCEPT = 'src/run/loop/accept-record.ts';
const STALE = 'Stale answers are replayed.';
const REFUSED = 'A restart is refused without a reason.';

// biome-ignore format: one rule per line
export const CHANGES: readonly Mutant[] = mutantsOf(1_200, [
  ['an unread field counts as a side effect', REFUSED, `${LOOP}/mutations.ts`, 'this.#reads.size > 0', 'false', UNREAD],
  ['an object that is passed on counts in part', STALE, `${LOOP}/reads.ts`, ' && !this.#whole.has(owner)', '', READ],
  ['a Python object that is passed on counts in part', STALE, `${CODE}/_reads.py`, ' if key not in search._seen', '', PYTHON],
  ['a callback in a client is ignored', STALE, `${CODE}/_reads.py`, 'search.has_hidden_reference(rows, fields)', 'False', PYTHON],
  ['the source of an opaque object is left out', STALE, `${CODE}/_normalized.py`, 'or is_compared(one)', 'or True', PYTHON],
  ['a growing pool counts as a side effect', REFUSED, `${LOOP}/mutations.ts`, 'hasOnlyConnections(value)', 'false', CONNECTIONS],
  ['a connection in a field counts as a side effect', REFUSED, `${CODE}/_normalized.py`, 'if is_connection(value)', 'if False', PYTHON],
  ['a cursor counts as a credential', STALE, 'src/base/text/credentials.ts', ' && !OTHER_NAME.test(name)', '', MASKED],
  ['a sweep over an unread field shares answers', STALE, RECORDS, ' && !isOfSweep', '', SWEEP],
  ['a finished call goes to another account', STALE, RECORDS, ' && recorded.finishedAt === null', '', RENEWAL],
  ['an id in the answers is ignored', STALE, RECORDS, 'before.volatile[name] !== now.volatile[name]', 'false', IDS],
  ['a write to a scratch folder is ignored', STALE, RECORDS, ', ...filled', '', SCRATCH],
  ['the setup of a library is ignored', STALE, `${CODE}/_normalized.py`, 'reads = with_setup(reads)', 'pass', PYTHON],
  ['an old record is compared with the new masks', REFUSED, RECORDS, 'normalized?.former ?? normalized', 'normalized', FORMER],
  ['a temporary file counts as data', REFUSED, 'src/run/versions/scratch-files.ts', 'this.#hasTemporaryFiles ? settled : all', 'all', TEMPORARY],
  ['a difference is named only once', STALE, 'src/run/loop/differences.ts', '...(recorded.overlooked ?? []), ', '', NAMED],
  ['amend accepts a change silently', STALE, ACCEPT, '...amended, ', '', AMENDED],
  ['a token of a model counts as a credential', STALE, 'src/run/loop/settings.ts', 'hidden.length === 0', 'true', TOKENS],
  ['an output may get another name', STALE, ACCEPT, "...change('renamed', renamed),", '', OUTPUT],
  ['the version that a script has written is not noted', STALE, 'src/run/loop/loop-run.ts', 'await this.historyOf().note(files, now, true);', '', WRITTEN],
]);
