/** The tests that differ by the success of a job, or by its tables and values. */
import type { Group } from '../difference.ts';

export const RESULTS: readonly Group[] = [
  {
    changelog: 'An incomplete result has the status 409',
    tests: {
      'test/cluster/python-client.test.ts': ['batches keep their values, and a source that raises stores nothing'],
    },
  },
  {
    changelog: 'Files that may be lost after a failed sync',
    tests: {
      'test/run/durability/syncs.test.ts': [
        'a sync that fails once is named in the last line of this run and of the next',
      ],
    },
  },
  {
    changelog: 'Some warnings about a possible loss are gone',
    tests: {
      'test/client/loop/map.test.ts': ['an emptied file that only an unread field names is named, and does not count'],
      'test/client/python/pytest/test_unblocked_restarts.py': [
        'test_the_output_that_the_loop_writes_is_no_file_of_the_function',
      ],
      'test/run/backfill-rows.test.ts': [
        'a backfill repeats the warning about a key that may move in its last line, and does not catch up by it',
        'a backfill that has changed no row lets its corrected command run, and says what it cannot count',
      ],
      'test/run/differences.test.ts': [
        'the last line names a renewed token, and the id of a job only if the answers have that id',
      ],
      'test/run/machines/on.test.ts': [
        'the proof names a differing file that a program may have read, also in later commands',
      ],
    },
  },
  {
    changelog: 'A rejected item of a bulk answer fails its row',
    tests: {
      'test/cli/run/answers.test.ts': [
        'the last line names the status of items that have it in place of a collected field',
      ],
      'test/run/differences.test.ts': [
        'the last line names answers that were only accepted, and a new rule is not called a changed input',
      ],
    },
  },
  {
    changelog: 'A backfill that is seen to be wrong does not succeed',
    tests: {
      'test/run/databases.test.ts': [
        'a backfill whose url names no database warns if the target of its copy was emptied',
        'a backfill whose url names no database warns if its rows were reloaded with DELETE and INSERT, or the target of its upsert was emptied',
      ],
    },
  },
  {
    changelog: 'A table that would lose rows or values is refused',
    tests: {
      'test/client/python-frames.test.ts': [
        'long integers beside nulls keep their digits, and a named index is stored',
      ],
    },
  },
  {
    changelog: 'A JavaScript function gets the nearest number for a decimal',
    tests: {
      'test/run/kept-numbers.test.ts': [
        'a JavaScript function that gets a rounded value of a decimal column logs a warning',
      ],
    },
  },
  {
    changelog: 'A complete result without rows',
    tests: {
      'test/run/cluster.test.ts': ['a done job without rows does not say that its result may still come'],
    },
  },
  {
    changelog: 'A key that a JSON object or a row of `store` lacks is missing',
    tests: {
      'test/cluster/streams.test.ts': [
        'open jobs go on when columns are added and widened, and a new job gets all rows with them',
      ],
      'test/run/doubts.test.ts': [
        'plain values warn of keys that a JSON input lacks, and of numbers that a batch has as text',
      ],
    },
  },
  {
    changelog: "Keys in a job's fields keep their order",
    tests: {
      'test/run/lists.test.ts': ['the fields of a type of --jobs have the types of its schema'],
    },
  },
  {
    changelog: "Queries speak DuckDB's dialect",
    tests: {
      'test/http/query/node.test.ts': ['the queries of a killed node end, and the next start removes their files'],
    },
  },
  {
    corrected: 'A mixed column keeps its numbers and booleans, which became strings beside a string such as "5".',
    tests: {
      'test/differential/plain-rows.test.ts': ['generated rows reach job code and CSV as they do in release 0.6.0'],
    },
  },
];
