/**
 * All commands of the command line.
 */
import { audit } from './access/audit.ts';
import { namespaceCommands } from './access/namespaces.ts';
import { tokenCommands } from './access/tokens.ts';
import { chaos } from './chaos.ts';
import { clusterBackup } from './cluster/cluster-backup.ts';
import { memberVerbs } from './cluster/cluster-members.ts';
import { clusterRestore } from './cluster/cluster-restore.ts';
import { clusterForgetType, clusterSet } from './cluster/cluster-set.ts';
import { clusterStatus } from './cluster/cluster-status.ts';
import { doctor } from './cluster/doctor.ts';
import { events } from './cluster/events.ts';
import { limitCommands } from './cluster/named-limits.ts';
import { workerCommands } from './cluster/workers.ts';
import { datasetGet } from './dataset/dataset-get.ts';
import { datasetVerbs } from './dataset/dataset-list.ts';
import { datasetPut } from './dataset/dataset-put.ts';
import { query } from './dataset/query.ts';
import { jobCheck } from './job/job-check.ts';
import { controlVerbs } from './job/job-control.ts';
import { jobFailures } from './job/job-failures.ts';
import { jobInit } from './job/job-init.ts';
import { jobKeys } from './job/job-keys.ts';
import { jobLabel } from './job/job-labels.ts';
import { jobList } from './job/job-list.ts';
import { jobLogs } from './job/job-logs.ts';
import { jobReport } from './job/job-report.ts';
import { jobResult } from './job/job-result.ts';
import { jobSet } from './job/job-set.ts';
import { jobShow } from './job/job-show.ts';
import { jobSubmit } from './job/job-submit.ts';
import { jobTypes } from './job/job-types.ts';
import { jobVerify } from './job/job-verify.ts';
import { jobWait, jobWatch } from './job/job-wait.ts';
import { scheduleCommands } from './job/schedules.ts';
import { dev } from './node/dev.ts';
import { node } from './node/node.ts';
import { run } from './run/run.ts';
import { runsCommands } from './runs/runs.ts';
import { streamAppend } from './stream/stream-append.ts';
import { streamGet } from './stream/stream-get.ts';
import { streamVerbs } from './stream/stream-list.ts';
import { streamListen } from './stream/stream-listen.ts';
import type { Commands } from './terminal/command.ts';

const JOBS: Commands = [
  run,
  runsCommands,
  {
    noun: 'job',
    describe: 'Submit, follow and control jobs',
    verbs: [
      jobSubmit,
      jobList,
      jobShow,
      jobWatch,
      jobWait,
      ...controlVerbs,
      jobSet,
      jobLabel,
      jobFailures,
      jobLogs,
      jobVerify,
      jobCheck,
      jobResult,
      jobKeys,
      jobReport,
      jobTypes,
      jobInit,
    ],
  },
  scheduleCommands,
  limitCommands,
];

const DATA: Commands = [
  {
    noun: 'dataset',
    describe: 'Store, read and remove named tables',
    verbs: [datasetPut, datasetGet, ...datasetVerbs],
  },
  {
    noun: 'stream',
    describe: 'Append, follow and seal rows that jobs work as they come',
    verbs: [streamAppend, streamGet, streamListen, ...streamVerbs],
  },
  query,
];

const CLUSTER: Commands = [
  dev,
  node,
  workerCommands,
  {
    noun: 'cluster',
    describe: 'Show the cluster, change its members and limits, back it up and restore it',
    verbs: [clusterStatus, clusterSet, ...memberVerbs, clusterBackup, clusterRestore, clusterForgetType],
  },
];

const ACCESS: Commands = [tokenCommands, audit, namespaceCommands];

/** The sections of `polaris --help`, one for each task. Those that a new user needs come first. */
export const HELP_SECTIONS: readonly { readonly title: string; readonly commands: Commands }[] = [
  { title: 'Run jobs', commands: JOBS },
  { title: 'Work with data', commands: DATA },
  { title: 'Run a cluster', commands: CLUSTER },
  { title: 'Diagnose and test', commands: [doctor, events, chaos] },
  { title: 'Control access', commands: ACCESS },
];

export const COMMANDS: Commands = HELP_SECTIONS.flatMap(({ commands }) => commands);
