/** The tests that differ by the rules for a repeated command, map or loop. */
import type { Group } from '../difference.ts';

export const RERUNS: readonly Group[] = [
  {
    // No later command compares itself with such a run, or advises to reuse its rows.
    changelog: 'A `polaris run` that has exited with 0 is over',
    tests: {
      'test/cli/run/answers.test.ts': [
        'empty answers of a service are counted, also when their rows are reused and when nothing runs',
      ],
      'test/cli/run/installed.test.ts': [
        'a list of files gives the output of sha256sum, and a second call says that nothing ran',
      ],
      'test/cli/runs.test.ts': ['a command that finds many unfinished runs names the command that frees them'],
      'test/client/rerun/front-ends.test.ts': [
        "'polaris run in a folder' runs the rows that the table says: amend and repair",
        "'polaris run on a cluster' runs the rows that the table says: amend and repair",
      ],
      'test/cluster/sent-code.test.ts': [
        'the output of a run in its folder of code is left out by --amend as well, and an edit after its end starts anew',
      ],
      'test/run/advice.test.ts': [
        '--reuse is not advised to a command that it would refuse',
        'a longer input: --input rows.csv -j 1 --reuse -- sh work.sh old {row.id}',
        'a stale file: --input rows.csv -j 1 --amend -- sh work.sh old {row.id}',
        'a stale file: --input rows.csv -j 1 --again -- sh work.sh old {row.id}',
        'a stale file: --input rows.csv -j 1 --again --reuse --files {row.id} -- sh work.sh old {row.id}',
        'a stored result: --input rows.csv -j 1 --again -- sh work.sh old {row.id}',
      ],
      'test/run/amend.test.ts': [
        'the failed rows of a function run with more memory and smaller chunks, without --amend',
      ],
      'test/run/cluster.test.ts': [
        'a finished command runs nothing until --again, whose job is then the one that it prints',
        'a command whose last job a user has deleted needs --again, and prints no older result',
        'a command whose job was deleted says so, and does not run again',
      ],
      'test/run/databases.test.ts': ['POLARIS_RUNS_DIR has the runs, which are neither input nor code'],
      'test/run/differences.test.ts': [
        'a repair keeps the type that the done rows got',
        'other --types are not called a changed input, and a warning names the ambiguous amount',
        'the last line names the code whose change --amend has accepted',
        'the last line names accepted files for as long as it prints their answers',
      ],
      'test/run/in-place.test.ts': [
        'a function has its packages, its ignored files and its place, also in a folder that is moved',
      ],
      'test/run/machines/on.test.ts': [
        'programs use the slots of all machines, and only named variables, results and output travel',
        'no answer comes from a machine on which a function finds other files: f.js',
        'no answer comes from a machine on which a function finds other files: f.py:f',
      ],
      'test/run/master-data.test.ts': ['a local run takes the result of another run of its folder'],
      'test/run/named-run.test.ts': [
        'two commands with one name share a job on a cluster, and a command without it has its own',
      ],
      'test/run/opened-files.test.ts': [
        'JavaScript after a model is replaced, an unfinished job needs --amend, and a finished one starts anew',
        'Python after a model is replaced, an unfinished job needs --amend, and a finished one starts anew',
      ],
      'test/run/released-records.test.ts': [
        'the sources of the last release are compared by content',
        'the digests of the last release are compared by content',
        'the opened files of the last release are compared by content',
      ],
      'test/run/reuse.test.ts': [
        'in a folder another input runs all rows and says how many were done, and --reuse runs only the others',
        'in a cluster another input runs all rows and says how many were done, and --reuse runs only the others',
      ],
    },
  },
  {
    changelog: 'A finished command with effects is refused',
    tests: {
      'test/cli/run/installed.test.ts': [
        'a backfill changes every row, and does not start over in a folder that has lost its record',
      ],
      'test/run/amend.test.ts': [
        'in a cluster, a repaired body needs --amend, and is in the proof',
        'in a folder, a repaired body needs --amend, and is in the proof',
        'a run that began with the key "0" in its body is not started over with a list',
        'a backfill takes a repaired statement and a new password, and is known in a new folder',
        'a backfill with the key of an earlier release is found with another password, and by its fence',
      ],
      'test/run/cluster.test.ts': ['a finished at-most-once run warns of --again'],
      'test/run/databases.test.ts': [
        'a backfill whose url names no database runs in production after it was amended in staging',
        'a backfill whose url names no database is refused once its table was restored beside its fence, or emptied and filled',
        'a backfill whose url names no database that found its table empty names the rows that were loaded since',
        'a backfill whose url names no database is not repeated under another spelling of its url, which takes it over with --amend',
        "'PostgreSQL' notices an emptied table but no index, and a job of an earlier release",
        "'PostgreSQL of PG_BIN' notices an emptied table but no index, and a job of an earlier release",
        "'MariaDB' notices an emptied table but no index, and a job of an earlier release",
        "'MySQL' notices an emptied table but no index, and a job of an earlier release",
      ],
    },
  },
  {
    changelog: 'An unfinished run is refused after a change of its script',
    tests: {
      'test/cli/run/parallel.test.ts': [
        'an edit of an exported function starts a finished run anew, and repairs an unfinished one',
      ],
      'test/run/advice.test.ts': [
        'a cancelled job: --input rows.csv -j 1 --again -- sh work.sh old {row.id}',
        'a changed shell function: --again --input rows.csv -j 1 -- work {row.id}',
      ],
      'test/run/cluster.test.ts': [
        'a failed row leaves the others printed, and only it runs again after the script was repaired',
      ],
      'test/run/differences.test.ts': [
        'the last line names a variable of the command that had another value for some rows',
        'the last line of an incomplete job names a file beside which its project was moved',
        'the last line names a key of the environment that has gone from test to live, and no renewed one',
        'the last line names a scratch folder that a requeued job has found empty',
        'the last line names a scratch folder into which a requeued job has copied other input',
        'the last line names a changed scratch folder only if a script leaves files there',
      ],
      'test/run/master-data.test.ts': [
        'a replaced planned dataset starts a finished job over, and qualifies the proof of an unfinished one',
      ],
      'test/run/named-run.test.ts': [
        'rows from an older content of a file on the command line are not verified, unless the job writes that file',
      ],
      'test/run/set-aside.test.ts': ['the last line says that a file of a replayed answer was overwritten'],
      'test/run/sources.test.ts': [
        'polaris run a script over a range may be repaired, and an edit after the end is stale until --amend',
        'polaris run an edit of another file of the command line is stale until --amend, even if it repairs a row',
        'polaris run a file that all rows write is not stale after a kill, and one that they read is',
        'polaris run rows that are reused from a killed job are stale for a later edit, and not for what that job wrote',
      ],
    },
  },
  {
    changelog: 'A run exits with 3 if its script was edited meanwhile',
    tests: {
      'test/run/reuse.test.ts': ['a file that the command names, and a script that is edited during the job, are code'],
    },
  },
  {
    changelog: 'A map whose answers were delivered runs anew',
    tests: {
      'test/client/map.test.ts': [
        'each item has one answer, in order, also if that is nothing or a list; a finished call runs anew only on request',
        'a call whose last job was deleted needs again, even after an edit of a comment',
        'Python deletes jobs by a label, and its map then needs again',
      ],
      'test/client/python-map.test.ts': [
        'a script starts over, and says why, after a change of anything that the function has used',
        'a cell continues only under a name, and not after a change that can be seen',
      ],
      'test/client/python/pytest/test_stale_answers.py': [
        'test_an_unread_field_counts_once_a_script_has_ended_well_with_the_answers',
        "test_a_failed_row_keeps_no_nightly_map_open_and_only_unnamed_work_runs_again[polarisd.map(work, ROWS, processes=1, options={'delivery': 'at-most-once'})-1 1]",
        'test_a_map_is_kept_in_a_copy_of_its_project_and_not_with_older_files[open(row).read()]',
        "test_a_map_is_kept_in_a_copy_of_its_project_and_not_with_older_files[os.popen(f'cat {row}').read()]",
      ],
      'test/client/rerun/front-ends.test.ts': [
        "'polarisd.map' runs the rows that the table says: amend and repair",
        "'the Python client' runs the rows that the table says: amend and repair",
        "'the TypeScript client' runs the rows that the table says: amend and repair",
      ],
      'test/cluster/python-client.test.ts': [
        'map raises at a failed row, and the same call runs only what has no answer',
      ],
      'test/run/hosts/ssh.test.ts': [
        'over ssh polarisd.map works on the hosts with the variables that it names, and ends without one',
      ],
    },
  },
  {
    changelog: 'An unfinished map is refused after a change',
    tests: {
      'test/client/map.test.ts': ['an unfinished job takes another chunk size, and never answers for other params'],
      'test/client/python-map.test.ts': [
        'a script says that a file of a replayed answer was overwritten',
        'a script continues with another chunk size, and never gets the answers for other params',
      ],
      'test/client/python/pytest/test_no_change.py': [
        "test_a_login_to_another_account_is_no_renewal[polarisd.map(export, range(3), processes=1, options={'maxAttempts': 1}, return_exceptions=True)]",
        'test_a_key_may_be_renewed_in_an_opened_file_if_the_rest_is_equal[2-calls1]',
        'test_a_file_may_be_removed_together_with_its_failed_row[bc-calls1]',
        'test_a_moved_map_starts_over_if_an_answer_has_its_path_or_it_was_finished[HERE-2]',
      ],
      'test/client/python/pytest/test_stale_answers.py': [
        'test_a_key_that_only_a_library_has_may_not_go_from_test_to_live[json.api_key = os.environ["stripe".upper()]-polarisd.map(work, ROWS, processes=1, options={\'maxAttempts\': 1})-3]',
        'test_a_key_that_only_a_library_has_may_not_go_from_test_to_live[json.use = lambda key=os.environ["STRIPE"]: key-polarisd.map(work, ROWS, processes=1, options={\'maxAttempts\': 1})-3]',
        'test_a_map_starts_over_if_its_script_has_emptied_the_file_to_which_rows_append',
        'test_a_named_map_only_names_an_emptied_file',
      ],
      'test/client/python/pytest/test_unblocked_restarts.py': [
        "test_a_key_that_was_a_test_key_in_capitals_is_no_renewal[polarisd.map(work, ROWS, processes=1, options={'maxAttempts': 1})-3]",
      ],
    },
  },
  {
    changelog: 'An unfinished or named loop stops after any change that Polaris sees',
    tests: {
      'test/client/loop/map.test.ts': [
        'a repaired file needs no choice, and an overwritten one is named',
        'a lazy call is mixed after an edit of the class of its rows',
      ],
      'test/client/python/pytest/test_resumable_mentions.py': [
        'test_a_repaired_file_needs_no_choice_and_an_overwritten_one_is_named',
      ],
      'test/client/python/pytest/test_resumable_reruns.py': [
        'test_a_mapped_file_in_the_rows_needs_a_choice_only_if_the_function_writes_it[False]',
        'test_only_a_result_that_equals_the_plain_one_is_verified[import random; random.seed(0)-random.random()-range(4)-another state of the seeded random]',
        "test_only_a_result_that_equals_the_plain_one_is_verified[class Task: run = lambda self: 'old'-row.run()-[Task() for _ in range(4)]-another class Task]",
        "test_only_a_result_that_equals_the_plain_one_is_verified[open('part', 'w').write(str(os.getpid()))-open(row['path'])-[{'path': 'part'}] * 4-Mixed: 4 of 4]",
        'test_a_lazy_call_names_a_changed_class_of_a_later_row_and_a_new_first_row',
        'test_a_change_of_one_row_among_many_is_noticed',
      ],
      'test/client/python/pytest/test_resumable_stops.py': [
        'test_another_variable_is_named_in_place_of_the_proof_and_gets_no_finished_answers',
      ],
    },
  },
  {
    changelog: 'A file is a log, which may be emptied, only if its name ends in that word',
    tests: {
      'test/client/python/pytest/test_unblocked_restarts.py': [
        'test_an_emptied_log_is_named_and_never_counts[polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(work, ROWS)]',
        "test_an_emptied_log_is_named_and_never_counts[polarisd.map(work, ROWS, processes=1, options={'maxAttempts': 1})]",
      ],
    },
  },
  {
    corrected: 'A job that has done no row starts over with a replaced planned dataset, where it used the old one.',
    tests: {
      'test/run/master-data.test.ts': ['the proof names a replaced planned dataset even if no row was done before'],
    },
  },
  {
    corrected: 'A loop compares a captured `new Number(…)` by its value, where it refused to tell the closures apart.',
    tests: {
      'test/client/loop/map.test.ts': [
        'closures in a loop keep their own answers, and ask if only their order tells them apart',
      ],
    },
  },
  {
    wording: 'A rerun describes a change in other words.',
    tests: {
      'test/client/map.test.ts': [
        'other code repeats no item of an at-most-once call, and a job that waits does not hold up a corrected call',
        'a call that continues its job gives it new options, but no other delivery',
      ],
      'test/client/python/pytest/test_no_change.py': [
        'test_a_requeued_job_continues_with_a_new_token_and_no_other_account_gets_its_answers[polarisd.resumable(ThreadPoolExecutor(1), parallel=1).map(export, range(3))]',
      ],
      'test/client/python/pytest/test_resumable_reruns.py': [
        'test_a_function_that_changes_the_memory_of_the_script_is_not_skipped_unasked[writer.writerow(row)-writer]',
      ],
      'test/client/python/pytest/test_stale_answers.py': [
        'test_a_map_whose_files_are_gone_says_so_and_overlooks_nothing',
      ],
      'test/run/changed-tables.test.ts': [
        'a job whose table has changed is kept only with --amend, and gives way once it is finished',
      ],
      'test/run/differences.test.ts': ['the last line names the field that a finished named range has accepted'],
      'test/run/set-aside.test.ts': [
        'the last line names a changed command line for as long as its answers are reused',
      ],
    },
  },
];
