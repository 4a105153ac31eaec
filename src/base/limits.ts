/**
 * Limits that several files share, each with its reason. A limit with one user is defined next to the code that
 * enforces it. Where a limit is that of a pool (pool.ts), all namespaces together may hold twice as much.
 */
import { GIB, KIB, MIB } from './units.ts';

// ---- Raft -----------------------------------------------------------------------------------------------------------

/**
 * 20 ms: fine enough that 500 to 1000 ms gives 25 different election timeouts, coarse enough to cost 50 wake-ups a
 * second.
 */
export const TICK_MS = 20;
/** 1000 ms, exclusive: double the minimum, so that two candidates rarely collide twice. */
export const ELECTION_TICKS_MAX = 50;
/** One append message: large enough to fill a synced batch, small enough to be sent in a few ms. */
export const APPEND_BYTES_MAX = 1 * MIB;
/** Bytes in flight to one follower. */
export const INFLIGHT_BYTES_MAX = 8 * MIB;
/** Reads that wait for their heartbeat round. */
export const READS_WAITING_MAX = 10_000;

// ---- Connections between nodes --------------------------------------------------------------------------------------

/**
 * Largest frame. The largest that is sent: an append of APPEND_BYTES_MAX or of a single larger entry (under 2 MiB), a
 * `leases` with orders for 1 MiB of metadata, a `reported` or `report` of 1,024 errors of 1,024 characters with three
 * bytes each (3.2 MB). Snapshots are sent in chunks.
 */
export const FRAME_BYTES_MAX = 4 * MIB;
/**
 * Single values in one frame. The smallest entry has 20 bytes, so 1 MiB of entries has some 50,000 values; four times
 * that.
 */
export const FRAME_VALUES_MAX = 256 * KIB;
/** Voters in a hello, a formation or a snapshot: a larger quorum would only be slower. */
export const MEMBERS_MAX = 64;
/**
 * Bytes queued on one socket. Beyond it messages are dropped, which Raft and the sessions tolerate. Four windows of
 * appends.
 */
export const SOCKET_QUEUE_BYTES_MAX = 4 * INFLIGHT_BYTES_MAX;
/** Back-off between attempts to connect, doubled from the minimum to the maximum, with jitter. */
export const RECONNECT_MS_MIN = 50;
export const RECONNECT_MS_MAX = 1_000;
/**
 * Time for a TCP connection to a node. The peer's kernel accepts it even if the node is busy, so this allows for two
 * lost packets, which are repeated after 1 s and 3 s. A machine without power would otherwise be tried for two minutes.
 */
export const CONNECT_MS = 3_500;
/** A connection without a hello is closed after this time. */
export const HELLO_TIMEOUT_MS = 5_000;
/** Time for the queued messages of a closing connection: a release or a refusal is sent in a few ms. */
export const CLOSE_GRACE_MS = 500;
/**
 * A connection that is silent for this long is pinged, and closed if it stays silent. A half-open connection is
 * therefore closed after two to three intervals.
 */
export const PING_INTERVAL_MS = 2_000;
/** The replicated state, as a snapshot (leader/state-budget.ts): 100,000 open jobs take 32 MB. */
export const STATE_BYTES_MAX = 256 * MIB;
/**
 * Largest snapshot that is sent or accepted. A stored state may exceed STATE_BYTES_MAX, and must reach a voter before
 * it can shrink.
 */
export const SNAPSHOT_BYTES_MAX = 2 * GIB;
/**
 * The longest transfer of a snapshot, per STATE_BYTES_MAX: it needs a connection of at least 4 MiB/s.
 */
export const SNAPSHOT_TRANSFER_MS_MAX = 64_000;

// ---- Workers and runners --------------------------------------------------------------------------------------------

/** Default time to live of a session without messages from its worker. */
export const SESSION_TTL_MS = 5_000;
/**
 * The leader extends the sessions of a large fleet up to this TTL. The tasks of a dead worker wait that long for
 * another one.
 */
export const EXTENDED_TTL_MS_MAX = 60_000;
/**
 * Session TTL of a worker of `polaris run --on`, whose connection may stall for seconds. The rows of a lost worker wait
 * this long.
 */
export const PIPED_SESSION_TTL_MS = 10_000;
/** Keep-alives per TTL: nine may be lost before a session ends. */
export const KEEP_ALIVES_PER_TTL = 10;
/** Quarters of the TTL that the log can record as silence of a worker. */
export const SUSPECT_QUARTERS_MAX = 3;
/**
 * Orders in one `leases` message; the others follow in the next. As many as wait for a slot of one worker, some 10 KB.
 */
export const ORDERS_PER_MESSAGE_MAX = 256;
/** Slots of one worker. */
export const SLOTS_MAX = 1_024;
/** Workers with a session; a further join is refused. */
export const WORKERS_MAX = 10_000;
/** Job types offered by one worker. */
export const OFFERS_MAX = 256;
/**
 * Broken job types that a worker reports to the leader; its log lists all. With their reasons, they take 20 KiB per
 * keep-alive.
 */
export const BROKEN_TYPES_MAX = 64;
/** Characters of the reason why a job type cannot be loaded: a message with a path or two. */
export const BROKEN_REASON_MAX = 256;
/** The longest wait of a claim: half the time that a connection may be silent. */
export const CLAIM_WAIT_MS_MAX = 30_000;
/** Claims of one namespace that wait on one node: one for each of its runners, since all of them reach the leader. */
export const CLAIMS_WAITING_MAX = WORKERS_MAX / 2;

// ---- Jobs -----------------------------------------------------------------------------------------------------------

/** Canonical JSON of the metadata of a job. Larger inputs are datasets. */
export const METADATA_BYTES_MAX = 64 * KIB;
/** Jobs that are neither done, failed nor cancelled: 2 KB of memory each. */
export const OPEN_JOBS_MAX = 100_000;
/** Finished jobs that a namespace can be set to keep: 2 KB of memory each, and more with failed ranges. */
export const FINISHED_JOBS_MAX = 50_000;
/** The newest finished jobs of a namespace, which a low disk does not evict. */
export const LOW_DISK_JOBS = 1_000;
/** Days for which finished jobs can be kept: ten years. */
export const FINISHED_DAYS_MAX = 3_650;
/**
 * Deleted jobs whose id and end state are remembered, so that a repeated submit does not run them again: 1.7 MB of a
 * snapshot.
 */
export const ENDED_JOBS_MAX = 100_000;
/** Failed ranges of one job. Beyond it neighbours are merged, never dropped. */
export const FAILED_RANGES_MAX = 1_000;
/** A URL that the leader calls. */
export const HOOK_URL_LENGTH_MAX = 2_048;
/** Schedules of a namespace: with the largest metadata each, 16 MiB of the state. */
export const SCHEDULES_MAX = 256;
/** Uncertain ranges of one job. Beyond it the job pauses, and only its live leases can add more. */
export const UNCERTAIN_RANGES_MAX = 10_000;
/** Workers listed for one re-executed range: the first few. */
export const REEXECUTED_WORKERS_MAX = 8;
/** Re-executed ranges of one job. Beyond it neighbours are merged, which can only overstate. */
export const REEXECUTED_RANGES_MAX = 1_000;
/**
 * Returned ranges of one job: one per lease that ended early and was not granted again. Beyond it no new range is
 * granted from the frontier.
 */
export const RETURNED_RANGES_MAX = 10_000;
/**
 * Returned ranges and live tasks of one job together. At the limit a returned range is granted undivided, so the sum
 * cannot grow.
 */
export const OPEN_RANGES_MAX = 2 * RETURNED_RANGES_MAX;
/**
 * Epochs of one log entry, and therefore grants in it: as many as are in flight in a cluster with hundreds of slots. It
 * never decreases. The largest safe integer is the epoch of index 9 × 10¹², after 28 years at 10,000 entries per
 * second.
 */
export const EPOCHS_PER_ENTRY = 1_000;
/** Ends of tasks in one entry. With the longest error texts 768 KiB, which still fit into one append. */
export const ENDINGS_PER_ENTRY_MAX = 256;
/** Cursors in one progress entry: some 500 KB. The leader splits longer ones. */
export const CURSORS_PER_ENTRY_MAX = 50_000;
/** Names of job types that are remembered after their last worker has left. Nodes and runners each have this limit. */
export const OFFERED_NAMES_MAX = 16 * OFFERS_MAX;
/** Ids of nodes, jobs and instances: a UUID has 36 characters, a node id up to 64. */
export const ID_LENGTH_MAX = 64;
/** HOST:PORT, where a DNS name has at most 253 characters. */
export const ADDRESS_LENGTH_MAX = 300;
/** Content hash of a job type: SHA-512 in hexadecimal fits. */
export const HASH_LENGTH_MAX = 128;
/** Text of an error in the replicated state. */
export const ERROR_TEXT_MAX = 1_024;
/** Name of a job type. */
export const NAME_LENGTH_MAX = 64;
export const COMMIT_EVERY_MAX = 1_000_000;
export const TASK_SIZE_MAX = 1_000_000_000;
/** The token bucket for the pointsPerSecond of a job holds this much of its rate: the burst after an idle time. */
export const BUCKET_BURST_MS = 1_000;
/**
 * Finished runs of one job whose completion notice is undelivered. Another run is refused, since each end must be
 * notified.
 */
export const UNTOLD_RUNS_MAX = 16;
/** A cron expression: six fields with long lists. */
export const CRON_LENGTH_MAX = 256;
/** The longest name of a time zone has 32 characters. */
export const TIME_ZONE_LENGTH_MAX = 64;

// ---- Job hosts and Masters ------------------------------------------------------------------------------------------

/** Calls of a job in progress. One task may have all of them, each with a connection or a process. */
export const PARALLEL_MAX = 10_000;
/** Old-space heap of one worker thread. */
export const THREAD_HEAP_MB = 512;
/** How often resident memory is measured near its limit: at 1 GB/s of allocation it overshoots by 100 MB. */
export const HOST_MEMORY_CHECK_MS = 100;
/** Code that ignores an abort for this long is terminated. */
export const ABORT_GRACE_MS = 1_000;
/** By default, how long a draining node lets its tasks finish their current points. */
export const DRAIN_MS = 5_000;
/** Default time between SIGTERM and SIGKILL for programs and Python, as in `docker stop` and supervisord. */
export const STOP_GRACE_MS = 10_000;
/** Time for a call of the job type `http` to end when its task is released, as by a pause: its default timeout. */
export const LAST_CALL_MS = 30_000;
/**
 * A terminated thread that still runs after this time (in a system call) costs its whole job host. Below a third of the
 * least TTL.
 */
export const TERMINATE_GRACE_MS = 300;
/** Output pipes that are still open this long after their process ended are closed. */
export const PIPES_CLOSE_MS = 500;
/** Log lines of job code per second; further lines are counted and dropped. */
export const JOB_LOG_LINES_PER_SECOND = 100;
/**
 * A task seals its output after this many bytes, stores it and commits it: some copies to voters per second at full
 * speed.
 */
export const OUTPUT_SEAL_BYTES = 8 * MIB;
/**
 * Output of one point or one pipeline task. It is committed at once, and stored on the disk of the worker until then.
 */
export const OUTPUT_BYTES_MAX = 4 * GIB;
/** One output of a runner, which is written, copied and read as one blob. */
export const RUNNER_OUTPUT_BYTES_MAX = 1 * GIB;
/** By default, a Master whose call, or whose work on one batch, takes longer has failed; its thread is terminated. */
export const MASTER_CALL_MS = 30_000;
/** The highest limit that a Master may declare. A call saves no progress, so each leader change repeats all of it. */
export const MASTER_CALL_MS_MAX = 3_600_000;
/** Warnings of one preflight, which a person reads; further ones are dropped. */
export const WARNINGS_MAX = 20;
/** Saved state of a Master, which is written and copied to a majority at each step. */
export const MASTER_STATE_BYTES_MAX = 256 * MIB;
/** A Redis or PostgreSQL that does not answer `append` within this time is not available. */
export const SINK_REPLY_MS = 10_000;

// ---- HTTP -----------------------------------------------------------------------------------------------------------

/** Body of a request: a list of 100,000 points with up to 16 digits, and metadata with its JSON escapes. */
export const BODY_BYTES_MAX = 2 * MIB;
/** A request waits this long for its commit, then gets OUTCOME_UNKNOWN. */
export const COMMIT_WAIT_MS = 10_000;
/** Items in one page of a list, at most and by default: a screen or two. */
export const PAGE_ITEMS_MAX = 1_000;
export const PAGE_ITEMS_DEFAULT = 100;
/** A long answer is written in pieces of about this many characters: some packets each. */
export const ANSWER_PIECE_CHARACTERS = 64 * KIB;
/** A read waits this long for its heartbeat round; a leader without a quorum steps down within an election timeout. */
export const READ_WAIT_MS = 2 * ELECTION_TICKS_MAX * TICK_MS;
/**
 * A server and a client each close a connection when the other side owes data for this long: six times the longest wait
 * for a commit.
 */
export const CONNECTION_SILENCE_MS = 60_000;
/** A forwarded request waits longer than the leader itself does, so that the leader's own answer arrives first. */
export const FORWARD_WAIT_MS = COMMIT_WAIT_MS + 1_000;
/** Nesting of a body: far beyond any sensible metadata, far below a stack overflow. */
export const JSON_DEPTH_MAX = 64;
/** Jobs listed when a shortened id matches several, and job types when one is unknown. */
export const CANDIDATES_MAX = 10;
/**
 * A client that follows a job without output gets an answer after this time and asks again. Shorter than one attempt of
 * a client.
 */
export const RESULT_WAIT_MS = 10_000;
/** Results that a worker-role node relays from the leader: as many as the leader itself lets clients follow. */
export const RESULTS_RELAYED_MAX = 64;
/** Clients that follow the events of one node: a page has one, and at least as many connections are left for others. */
export const EVENT_STREAMS_MAX = 256;

/**
 * Clients of one node that read the output of tasks at the same time. Each has one request under way to every other
 * node.
 */
export const OUTPUT_READERS_MAX = 64;

// ---- SDK client -----------------------------------------------------------------------------------------------------

/** One call with all its attempts: covers a change of leader and a slow commit. */
export const CLIENT_TIMEOUT_MS = 15_000;
/** One attempt: a paused node accepts connections and never answers, also behind a load balancer. */
export const CLIENT_TRY_MS = 4_000;
/** Attempts to send a dataset, however long each takes: one for each node of a cluster of three. */
export const CLIENT_SEND_TRIES_MIN = 3;
/** Attempts to load a table whose transfer ends early. */
export const CLIENT_LOAD_TRIES_MAX = 3;
/** Back-off between a client's attempts, doubled each time, with jitter. */
export const CLIENT_RETRY_MS_MIN = 50;
export const CLIENT_RETRY_MS_MAX = 1_000;

// ---- Queries --------------------------------------------------------------------------------------------------------

/** Datasets that one query reads. */
export const QUERY_DATASETS_MAX = 16;
/**
 * Datasets of one pattern such as "trades_*": three years of daily ones. Each is an open file of the query's process.
 */
export const QUERY_MATCHES_MAX = 1_200;
/**
 * Time limit of a query, from the first byte of input to the last byte of the result. A query may wait equally long for
 * earlier queries.
 */
export const QUERY_MS_MAX = 120_000;
/** How long a client waits for the first byte. */
export const QUERY_ANSWER_MS = 2 * QUERY_MS_MAX;
/** Query processes on one node; each uses a core. */
export const QUERY_ENGINES_MAX = 2;
/** Error text of the engine: its plans can be long, and the cause comes first. */
export const QUERY_ERROR_CHARACTERS_MAX = 1_000;
/** Rows of a task, and of partial results, that the job type `query` holds in memory at once. */
export const QUERY_TASK_BYTES_MAX = 256 * MIB;

// ---- Data -----------------------------------------------------------------------------------------------------------

/**
 * A piece of a blob, the unit of hashing, reading and caching: large enough to hash at full speed, small enough to hold
 * many.
 */
export const BLOB_PIECE_BYTES = 1 * MIB;
/** One blob. Its list of digests still fits into a few MiB (32 bytes per piece). */
export const BLOB_BYTES_MAX = 64 * GIB;
/**
 * The values of one row or one answer: a video or a large array fits, and its base64 still fits into a string of V8.
 */
export const ROW_VALUES_BYTES_MAX = 256 * MIB;
/** One record batch: the largest row beside ordinary ones. A task, a thread and a socket each hold one at a time. */
export const BATCH_BYTES_MAX = ROW_VALUES_BYTES_MAX + 16 * MIB;
/** A larger batch is read in slices, from a file, and is split unless it has a single row. */
export const WHOLE_BATCH_BYTES_MAX = 64 * MIB;
/** Rows of one record batch that Polaris makes, from any format. */
export const BATCH_ROWS = 8_192;
/** Target size of a batch that Polaris makes: some milliseconds of work, and several fit into memory. */
export const BATCH_BYTES_TARGET = 4 * MIB;
/**
 * Rows that one incoming batch may claim: one byte per row in the largest body. Columns without buffers would claim
 * rows at no cost.
 */
export const BATCH_ROWS_MAX = 64 * 1024 * KIB;
/** Columns of one schema. More are almost certainly rows that were mistaken for columns. */
export const COLUMNS_MAX = 4_096;
/** Nesting of columns: far beyond any sensible schema, far below a stack overflow. */
export const SCHEMA_DEPTH_MAX = 32;
/** A line of text, a row of CSV or JSON. */
export const LINE_BYTES_MAX = ROW_VALUES_BYTES_MAX;
/**
 * One part of an upload to S3, and one request of a read: above the 5 MiB that S3 requires of a part, small enough for
 * memory.
 */
export const S3_PART_BYTES = 8 * MIB;
/** Attempts to name an uploaded dataset whose blobs were garbage-collected before the commit. */
export const NAMING_TRIES_MAX = 3;
/**
 * Access tokens, with those that were revoked: some 300 bytes each in every snapshot, enough for one per person and
 * service.
 */
export const TOKENS_MAX = 1_000;
/** What a record of the audit log names: at most the name of a dataset. */
export const AUDIT_OBJECT_LENGTH_MAX = 256;
/** Job types that one token names. More are better allowed by a second token. */
export const TOKEN_JOB_TYPES_MAX = 32;
/** Namespaces with quotas: one per team. Each has six series in the metrics. */
export const NAMESPACES_MAX = 256;
/** Names of datasets: each is a record of some 200 bytes in every snapshot. */
export const DATASETS_MAX = 10_000;
/** The name of a dataset or stream is a part of URLs and of every snapshot. */
export const DATASET_NAME_LENGTH_MAX = 128;
/** Tables of one request: naming them takes up to half a second each, for which the client waits. */
export const TABLES_PER_REQUEST_MAX = 100;
/** A hundred years. Data that must be retained longer has no time to live. */
export const DATASET_TTL_MS_MAX = 100 * 365 * 24 * 3_600_000;
/** Condemned blobs that are remembered individually. An upload during which more are condemned is stored again. */
export const CONDEMNED_MAX = 4_096;
/** Blobs condemned by one entry: some 17 KiB. */
export const CONDEMNED_PER_ENTRY_MAX = 256;
/** Blobs that one report of a member, or one log entry, names as missing or as found: 270 kB. */
export const REPORTED_BLOBS_MAX = 4_096;
/** Blobs that the state records as lost: eight times the outputs that it keeps. */
export const LOST_BLOBS_MAX = 1_024 * KIB;
/**
 * Outputs of a job that wait for its Master or its end: 2 MB of a snapshot. A job with more pauses: its `commitEvery`
 * is too small.
 */
export const OUTPUTS_PER_JOB_MAX = 16 * KIB;
/**
 * Outputs of all jobs of a namespace: 10 MiB of a snapshot. Beyond it the results of the jobs that finished first are
 * deleted, and when open jobs alone have this many, those that add more pause.
 */
export const OUTPUTS_TOTAL_MAX = 128 * KIB;
/**
 * Outputs by which a namespace may exceed its share while its evictions wait for packs. The wait needs a bound because
 * packs can fail, as on a full disk. This many take about a minute to pack, and 2.5 MiB of a snapshot.
 */
export const EXCESS_OUTPUTS_MAX = 32 * KIB;
/**
 * Outputs of a paused job including those that its live leases still add. A lease that adds more is returned unchanged.
 */
export const OUTPUTS_HELD_MAX = 2 * OUTPUTS_PER_JOB_MAX;
/** Outputs in one report of a task: one per `commitEvery` points, and each of those sends a report. */
export const OUTPUTS_PER_REPORT_MAX = 64;
/**
 * An output up to this size travels in the log entry that commits it. Those of one report then fill half of an append
 * at most.
 */
export const INLINE_BYTES_MAX = 8 * KIB;
/** Outputs in one progress entry: half a MB, so that entries of other jobs wait for some ms only. */
export const OUTPUTS_PER_ENTRY_MAX = 4 * KIB;
/** Fingerprint of the code of a pipeline's stages: a SHA-256 in hexadecimal. */
export const FINGERPRINT_LENGTH_MAX = 64;
/** Stages of one pipeline. */
export const STAGES_MAX = 64;
