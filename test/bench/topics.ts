/**
 * The rows of `npm run bench` by topic, with what their figures include. Each is a file of `rows/` without its
 * extension.
 */

export const ROWS: readonly string[] = [
  // Polaris beside BullMQ, Temporal and Dask, each with two slots. A sample starts new servers for each system, so these
  // rows have `--long-runs` samples. `systems/` has the settings of the peers, with their reasons.
  'peers-effects',
  'peers-rows',
  'peers-small-job',
  'peers-kill-worker',
  'peers-kill-coordinator',
  'peers-kill-everything',
  // Jobs and tasks. A crash repeats at most `commitEvery` points per slot, and a larger one needs fewer commits. BullMQ
  // runs one job per point, on a Redis without persistence.
  'points',
  'small-tasks',
  'small-jobs',
  'runner-progress',
  'open-jobs',
  // Map and reduce. A Client computes and emits, and a Master adds up, on three nodes with one slot each. The time runs
  // from the submit to the result. Two plain threads compute the same sum, and so does a Dask array on three warm
  // workers, vectorized with NumPy. Neither keeps anything for a crash.
  'range-rows-1ms',
  'range-rows-100us',
  'range-rows-10us',
  'range-tables',
  'range-chunks',
  'readme-squares',
  // From a CSV file to a CSV file. A sample of Polaris starts one node with default options, runs `dataset put`,
  // `job submit`, `job wait` and `job result`, and stops the node. Dask's script starts and stops a local cluster of the
  // default size, and the loop has one thread.
  // Neither keeps anything for a crash. The inputs are in the page cache.
  'files-weather',
  'files-groups',
  'files-join',
  'files-etl',
  // Plain values. The peer is the same job type with `arrowValues`, on three nodes of its own. The time runs from the
  // submit to the result, so it includes the Clients that emit. The job host of the Master may also run one Client.
  'plain-master',
  // Concurrent calls. A Client with `task.each` runs on one node with one slot, which commits the answers. The time runs
  // from the submit to the end. p-map keeps its answers in memory, and BullMQ on a Redis without persistence.
  'each-p-map',
  'each-bullmq',
  'each-kill',
  // Runners. All runners are in one process on the machine of the nodes, have one slot, and know all three nodes.
  'runners-idle',
  'runners-busy',
  // Messages between nodes. The simulator counts all messages that the nodes send each other, so these figures do not
  // depend on the machine. Each node is a voter with two slots. All slots work points of 100 ms with default options,
  // and no job ends meanwhile.
  'messages-3',
  'messages-5',
  'messages-9',
  // Programs. The peer has all cores for its programs. Polaris shares them with three nodes, which commit a lease and
  // its end for each program.
  'exec-parallel',
  'exec-stays',
  'tail-rows',
  'tail-ranges',
  // HTTP calls. The time of Polaris includes the start of its job hosts on three nodes, which commit the answers. The
  // loop keeps them in memory. The service with limits allows 12,000 requests and 2 million tokens a minute, and
  // enforces them by the second. The figure is the share of the tokens that accrue in the half minute of a run. The
  // first bucket, with the tokens of one more second, counts only in the remark: a client that keeps to the rate leaves
  // it unused. BullMQ loses no server, and has the highest rate that these very calls allow, which is found by
  // simulation.
  'http-fast',
  'http-slow',
  'shared-limit',
  // One command. Each sample is `polaris run` in a new folder, with the start of its node. It commits the stdout of
  // each program. Functions and `http` read a CSV file and write one, on two slots. Their peers are whole scripts that
  // do the same and keep nothing for a crash. The CPU beside a sleeping function is that of the command and all
  // processes below it, Python included.
  'run-echo',
  'run-programs',
  'run-python',
  'run-js',
  'run-long',
  'run-cpu',
  'run-http',
  // Your own loop. Each sample is a whole script in a new folder, with its imports, beside the same script without the
  // changed line. Polaris also starts its node, commits the answers, and removes its run. The pool has two processes,
  // and a mapper that computes has one thread.
  'loop-pool',
  'loop-pool-short',
  'loop-waits',
  'loop-further',
  'loop-p-map',
  'loop-p-map-short',
  'loop-p-map-waits',
  'loop-p-map-further',
  // One call in Python. Each sample is a whole script in a new folder, with its imports and the start of its two
  // processes. `polarisd.map` also starts its node and commits the answers. `joblib.Parallel` has its defaults, and
  // keeps nothing for a crash.
  'map-short',
  'map-long',
  'map-waits',
  'map-further',
  // Documents, images and vectors. Each sample is a whole command or script on two processes. The peers keep nothing
  // for a crash, and the pool for Parquet has the whole table in memory.
  'real-parquet',
  'real-jsonl',
  'real-map-image',
  'real-map-array',
  'real-map-numbers',
  'real-map-text',
  'real-map-large',
  'real-resumable-image',
  'real-resumable-array',
  'real-resumable-numbers',
  'real-resumable-text',
  'real-resumable-large',
  // The second command. Each sample is a whole `polaris run` of a JavaScript function, which reads all rows and writes
  // the whole result. The memory is that of the process of the command, which has the nodes of both runs. All files are
  // in the page cache.
  'reuse-rows',
  'reuse-scattered',
  'reuse-memory',
  'reuse-files',
  // Sent code. The time runs from the start of `polaris job submit` or `ray job submit --working-dir` until the
  // function has begun on the last worker. Both have three nodes with one slot or CPU each, which have run the file
  // before its change, and the same Python. A Ray job also starts a supervisor and a driver, which Polaris does not
  // need.
  'sent-code',
  // Rows. The time of a function runs from the submit until the job is done, with the start of its job hosts. Its input
  // is stored before, and its answers are on two disks. Polaris and Ray have three workers with one slot each, and have
  // run the function before. The peers have their rows in memory; the pool returns its answers, and Ray keeps them on
  // its workers.
  'function-js',
  'function-python',
  'function-ray',
  // Backfills. Each sample changes a new table of a PostgreSQL server that syncs its commits. The time of a job
  // includes its start, a second or two in which the script already calls its service, so a smaller table gives a lower
  // ratio.
  'backfill',
  'backfill-update',
  'backfill-locks',
  'backfill-service',
  'transform-python',
  'transform-js',
  // Datasets.
  'sql',
  'small-blobs',
  // Streams. Polaris answers when two nodes have a row on disk, and Redis when one has.
  'stream-rows',
  'stream-latency',
  'totals-rows',
  'totals-latency',
  // Memory.
  'memory-idle',
  'memory',
  // Web page.
  'web-page',
  'open-pages',
];
