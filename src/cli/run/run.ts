/**
 * polaris run [NAME] [field=value…] [-- PROGRAM …]: one command from an input to a proven result, which continues when
 * it is repeated.
 */

import { CLIENT_KEYS } from '../../node/config.ts';
import { ALL_ROWS_OPTION } from '../job/all-rows.ts';
import { FIELDS, REQUEST_OPTIONS, SUBMIT_OPTIONS } from '../job/job-request.ts';
import { RESULT_OPTIONS } from '../job/result-output.ts';
import { type CliCommand, repeatedOption, settingOptions, switchOption, valueOption } from '../terminal/command.ts';

export const run: CliCommand = {
  command: 'run [name] [fields..]',
  describe: 'Run a job and print its result; repeat the command to resume',
  takesProgram: true,
  describesType: true,
  operands: {
    name: {
      type: 'string',
      describe:
        'Function, such as ./score.ts, ./score.ts:score or ./score.py:score; job type, such as sql or ./jobs/resize; none for a program',
    },
    fields: FIELDS,
  },
  options: {
    ...REQUEST_OPTIONS,
    ...SUBMIT_OPTIONS,
    'run-name': valueOption('Name of the run; rows already done under this name are skipped'),
    again: switchOption('Run all rows, even if the command has run before'),
    amend: switchOption('After changing the code or command: keep the done rows, and run the rest'),
    reuse: switchOption('After changing the input: keep earlier answers, and run only new or changed rows'),
    'catch-up': switchOption('For sql: also process rows that were inserted with higher keys after the backfill began'),
    files: repeatedOption(
      'The file that each row refers to, such as {row.path}. With --reuse, a row runs again if its file has changed; repeatable',
    ),
    on: repeatedOption(
      "Start a worker through a command such as 'ssh HOST'; --on slurm starts one per allocated node; repeatable",
    ),
    env: repeatedOption('Name of an environment variable to copy to the workers that --on starts; repeatable'),
    'dry-run': switchOption('Preview what the job would do'),
    timeout: valueOption('Give up after 30s, 10m or 2h (exit code 6)'),
    // Accepted and ignored, so that a command line of `job submit` can be reused.
    wait: { type: 'boolean', hidden: true },
    ...RESULT_OPTIONS,
    ...ALL_ROWS_OPTION,
    ...settingOptions([...CLIENT_KEYS, 'jobs', 'slots', 'stopGraceMs']),
    url: valueOption('Run on this cluster, and not here [POLARIS_URL]'),
  },
  examples: [
    ['ls in/* | $0 run -- sha256sum {} > sums', 'a program for each line; its stdout is the result'],
    ['$0 run ./score.ts --input customers.csv > scored.csv', 'the default export for each row'],
    [
      "$0 run ./embed.py:embed --chunk 100 python='uv run' --input docs.csv --url http://cluster:7070",
      'a Python function for lists of rows, on a cluster that gets the code with the job',
    ],
    ['$0 run --input customers.csv -j 20 -- ./mail {row.email} {row.name}', 'for each row, 20 at a time'],
    [
      "$0 run ./embed.py:embed --input docs.csv --on 'ssh gpu1' --on 'ssh gpu2' --slots 0",
      'on two other machines, and not on this one',
    ],
    ['$0 run ./score.ts --input customers.csv --reuse', 'only the rows that are new or changed'],
    ['find photos -type f | $0 run --reuse --files {} -- sha256sum {}', 'only new and changed files'],
    ['$0 run --input ID.result -- ./notify {row.score}', 'for each row of the result of the job ID'],
    ['$0 run --tag -- ./train {1} {2} ::: 0.1 0.01 ::: 1 2 3', 'for each combination, as with GNU parallel'],
    ['$0 run --start 0 --end 1e6 -- ./reindex {start} {end}', 'for each part of a range'],
    [
      `$0 run sql url=postgres://app@db/shop table=users statement="UPDATE users SET plan = 'free' WHERE id >= :start AND id < :end"`,
      'a backfill, exactly once for each row',
    ],
    [
      "$0 run http --input customers.csv -j 50 url='http://crm/customers/{row.id}' result.score=data.score > scored.csv",
      'a request for each row, with the answer beside it',
    ],
  ],
  epilogue: [
    'In a program: {} is the line, {.} without its extension, {/} without its folder, {/.} without both; {row.COLUMN}, {#}, {point}, {slot}; {1} and {2} beside :::.',
    'After Ctrl-C, a crash or failed points, the same command continues. After exit code 0 it runs anew. It runs here and keeps its state in .polaris/, or on the cluster of --url.',
    'Exit codes: 0 verified, 3 failed or uncertain points, 1 cancelled, 7 paused itself, 6 timed out, 130 Ctrl-C.',
  ].join('\n'),
  run: async (io, args) => (await import('./run-work.ts')).runWork(io, args),
};
