/** The tests that differ by what Clients and Masters get, or may do. */
import type { Group } from '../difference.ts';

export const JOB_TYPES: readonly Group[] = [
  {
    changelog: '`static plainValues` has no effect on new jobs',
    tests: {
      'test/jobtype/plain-values.test.ts': ['the field must be a boolean'],
    },
  },
  {
    // So an effect or an `emit` after the loop is not lost, and an error there fails points instead of raising a doubt.
    changelog: 'The points of a Client are done when `work` returns',
    tests: {
      'test/client/testing/check-delivery.test.ts': [
        'an effect that is not awaited is lost, and the report names its place',
        'a loop over rows is interrupted at each row',
        'effects that are collected in memory are lost',
        'rows that are kept across acknowledged points change the result',
      ],
      'test/cluster/each.test.ts': [
        'an error that belongs to no point gives a doubt with p-limit',
        'an error that belongs to no point gives a doubt with p-limit, whose rejection is unhandled while the loop waits',
        'an error that belongs to no point gives a doubt with p-map',
        'an error that belongs to no point gives a doubt with p-map over rows',
      ],
      'test/cluster/poison.test.ts': [
        'of a million points only the poison ones fail, and a retry after the repair completes the job',
      ],
      'test/run/doubts.test.ts': ['a refused emit is named if the code swallows its error'],
      'test/run/refused-rows.test.ts': [
        'an emit that nothing awaits cancels the job, and only a new job is verified',
        'such an emit only fails its points if none of them was acknowledged',
      ],
      'test/web/page.test.ts': ['the web page the page of a job names a doubt about its result'],
    },
  },
  {
    changelog: '`work` is called several times per task',
    tests: {
      'test/client/testing/check-delivery.test.ts': [
        'awaited effects happen at least once',
        'what a check cannot judge is refused with the reason',
      ],
      'test/cluster/job-data.test.ts': ['the result is that of one process, although a worker and a voter are killed'],
      'test/jobtype/plain-values.test.ts': [
        'the rows of a table arrive as the Master has returned them, and a task keeps its changes',
      ],
    },
  },
  {
    changelog: 'The default `commitEvery` of a Client is 1,000,000',
    tests: {
      'test/client/testing/each.test.ts': ['a value of `each` without a concurrency belongs to the Client'],
    },
  },
  {
    changelog: 'A job whose Client loses rows',
    tests: {
      'test/cluster/end-notes.test.ts': ['job wait, job result, the webhook and onComplete name a doubt'],
      'test/run/doubts.test.ts': [
        'an emit that comes after its task is named, even if the job would be done before it',
      ],
    },
  },
  {
    changelog: 'A job pauses if `restore` changes any saved value',
    tests: {
      'test/chaos/own-job/command.test.ts': [
        "'a restore that counts twice' fails with seed 1",
        "'a restore that counts twice' fails with seed 2",
      ],
    },
  },
  {
    changelog: '`runJobType` throws for these mistakes',
    tests: {
      'test/client/testing/mistakes.test.ts': ['returned rows get a warning'],
    },
  },
  {
    changelog: 'New jobs pause instead of getting the doubts',
    tests: {
      'test/client/testing/mistakes.test.ts': [
        'the warnings for a field that only plan sets give the reason, if there is one',
      ],
      'test/run/doubts.test.ts': ['the doubts of tasks and of a Master stay with the job'],
    },
  },
  {
    changelog: 'A row without a valid time pauses a job of `windows`',
    tests: {
      'test/client/testing/master-warnings.test.ts': [
        'windows with {} count the rows that their result lacks',
        'windows with {"window":{"type":"sliding","sizeMs":10,"slideMs":5,"offsetMs":0}} count the rows that their result lacks',
        'windows with {"late":"fire"} count the rows that their result lacks',
      ],
    },
  },
  {
    changelog: 'A Python function that formats its context as text fails',
    tests: {
      'test/client/python/pytest/test_map.py': ['test_differences_on_a_worker_are_named_once'],
    },
  },
  {
    corrected: '`task.each` works without `static each`, where the job paused.',
    tests: {
      'test/cluster/each.test.ts': ['task.each names its declaration if the Client lacks it'],
    },
  },
  {
    wording: "The refusal of a plan's metadata names the value.",
    tests: {
      'test/jobtype/plain-values.test.ts': [
        'the metadata of a plan is refused if it has Set{ 1 }',
        'the metadata of a plan is refused if it has Map{}',
        'the metadata of a plan is refused if it has Thu Jan 01 1970 00:00:00 GMT+0000 (Coordinated Universal Time)',
      ],
    },
  },
  {
    wording: 'Only the log of the job warns of a join of different integer types, and later commands do not repeat it.',
    tests: {
      'test/run/doubts.test.ts': ['a join of different integer types gets one warning in each command, and no doubt'],
    },
  },
  {
    wording: 'A missing package is reported in the words of Node.js.',
    tests: {
      'test/cluster/broken-types.test.ts': [
        'a job type that cannot be loaded is disabled alone, and its reason is in log, list and answer',
      ],
    },
  },
];
