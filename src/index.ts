/**
 * Public exports of the package.
 *
 * - For scripts: `map` and `mapIterable`, which continue after a crash.
 * - For job types: `Client`, `Master`, `groupBy`, `pipeline` and `windows`.
 * - For programs that use a cluster: `PolarisClient`, and `runner`, which runs the points of a job outside the cluster.
 */

export { type ErrorCode, PolarisError } from './base/errors.ts';
export type { Units } from './base/services/spending.ts';
export type { Json } from './base/types.ts';
export type { AccessTokens, CreatedToken, TokenRequest } from './client/access-tokens.ts';
export type { ActionResult, JobSelection } from './client/bulk-actions.ts';
export type {
  AuditOptions,
  ClientOptions,
  FailuresOptions,
  JobChanges,
  ListOptions,
  MapOptions,
  RetryOptions,
} from './client/client-options.ts';
export type { CodeOptions, CodePaths, CodeReport, CodeSource } from './client/code/code-source.ts';
export type {
  Datasets,
  GetOptions,
  IfVersion,
  KeepOptions,
  PutOptions,
  ReadOptions,
} from './client/datasets.ts';
export type { EventsOptions } from './client/events.ts';
export type { Health, NodeHealth } from './client/health.ts';
export type { LogOptions } from './client/job-logs.ts';
export type { WaitOptions } from './client/job-wait.ts';
export type { Keys, KeysContent, KeysGetOptions, LoadedKeys } from './client/keys.ts';
export { mapSkip, mapStop } from './client/loop/answer-codec.ts';
export { map, mapIterable } from './client/loop/map.ts';
export type { LocalMapOptions, MapInput, MapIterableOptions, Mapper, ResumableOptions } from './client/loop/options.ts';
export { RowFailedError } from './client/map/answers.ts';
export type { MapItemsOptions } from './client/map/map-call.ts';
export type { NamedLimits } from './client/named-limits.ts';
export type { Namespaces } from './client/namespaces.ts';
export { PolarisClient } from './client/polaris-client.ts';
export type { Queries, QueryContent, QueryOptions } from './client/query.ts';
export type { FollowEnd, ResultFollowOptions } from './client/result-pages.ts';
export type {
  ResultContent,
  ResultGetOptions,
  ResultLoadOptions,
  ResultOptions,
  Results,
} from './client/results.ts';
export { type RunnerOptions, runner } from './client/runner/runner.ts';
export type { Work } from './client/runner/runner-attempt.ts';
export type { SendOptions } from './client/stream-producer.ts';
export type {
  GetRowsOptions,
  ReadRowsOptions,
  RetentionChanges,
  RowsContent,
  StreamChanges,
  StreamRows,
  Streams,
} from './client/streams.ts';
export type {
  JobRequest,
  ScheduleRequest,
  SubmitRequest,
  SubmitResult,
  TraceOptions,
  WithCode,
} from './client/submit/submit-options.ts';
export { UnsureSubmitError } from './client/submit/submitter.ts';
export type { Columns, TableLike } from './client/table-like.ts';
export { StoreBatchError, type StoreOptions } from './client/tables.ts';
export type { Content, DatasetContent } from './client/transport/download.ts';
export type { TlsOptions } from './client/transport/endpoint.ts';
export type { DataSource } from './client/transport/upload.ts';
export type { GroupAggregate, GroupsSpec } from './data/groups/group-spec.ts';
export type { Lookup } from './data/lookups/lookup.ts';
export type { Rows } from './data/rows/plain-rows.ts';
export {
  type Aggregate,
  session,
  sliding,
  tumbling,
  type WindowShape,
  type WindowsSpec,
} from './data/windows/window-spec.ts';
export type { FunctionContext, JobFunction } from './jobtype/calls/function-context.ts';
export type { CheckpointPolicy } from './jobtype/checkpoint-plan.ts';
export {
  type ArrowTaskContext,
  type BatchPiece,
  Client,
  type PlainTaskContext,
  type PointCall,
  type PointRow,
  type TaskContext,
} from './jobtype/client.ts';
export { type GroupsMaster, groupBy } from './jobtype/group-by.ts';
export {
  type Batches,
  type BroadcastingJob,
  type BroadcastTables,
  type ChangedJob,
  type CollectedTask,
  type CollectingJob,
  type InspectedJob,
  type JobInTrial,
  Master,
  type OverseenJob,
  type PlacedPause,
  type Plan,
  type PlannedJob,
  type SinkContents,
  type StartingJob,
} from './jobtype/master.ts';
export type { Taken } from './jobtype/meter.ts';
export { type KeyedState, Partition, type PartitionContext, type ResultRows } from './jobtype/partition.ts';
export {
  type BatchTask,
  type PipelineClass,
  type PipelineOptions,
  pipeline,
  type StageContext,
  type StageFunction,
  type StageOptions,
} from './jobtype/pipeline.ts';
export { type WindowedJob, type WindowsMaster, windows } from './jobtype/windows-master.ts';
export type { AuditJson } from './protocol/api/audit.ts';
export type { CacheJson, ClusterStatus, DiskJson, WorkerJson } from './protocol/api/cluster.ts';
export type { CodeJson, VersionRangeJson } from './protocol/api/code.ts';
export type { DatasetJson, PlanJson } from './protocol/api/datasets.ts';
export type { LiveEvent } from './protocol/api/events.ts';
export type { SubmitOptions } from './protocol/api/given-options.ts';
export type { BulkAction } from './protocol/api/job-actions.ts';
export type { JobMapJson } from './protocol/api/job-map.ts';
export type { JobTypeJson } from './protocol/api/job-types.ts';
export type {
  AnswersJson,
  FailuresJson,
  JobJson,
  NamedJson,
  NamedRequest,
  ProgressJson,
  RangeJson,
  RangesJson,
  ResultInfoJson,
  ReusedJson,
  ScheduleJson,
  TrialJson,
  VerifyJson,
} from './protocol/api/jobs.ts';
export type { LimitFields, LimitUseJson, NamedLimitJson } from './protocol/api/limits.ts';
export type { NamespaceJson } from './protocol/api/namespaces.ts';
export type { OutputLineJson } from './protocol/api/output-lines.ts';
export type { PartitionJson } from './protocol/api/partitions.ts';
export type { CompareRequest, ComparisonJson, TableComparisonJson } from './protocol/api/reuse.ts';
export type { AppendJson, ColumnChangeJson, StreamJson } from './protocol/api/streams.ts';
export type { TableReading } from './protocol/api/table-reading.ts';
export type { TokenJson } from './protocol/api/tokens.ts';
export type { MapNotice } from './rerun/map/map-notice.ts';
export type { BroadcastTable } from './state/model/broadcast-tables.ts';
export type { ClusterLimits } from './state/model/cluster-limits.ts';
export type { EarlyEnd } from './state/model/early-end.ts';
export type { Controls, Delivery, JobOptions, Settings, Throttle, Tolerance } from './state/model/job-types.ts';
