/** `bullmq-client PORT` adds one BullMQ job per batch. */
import { setTimeout as sleep } from 'node:timers/promises';
import { FlowProducer, Queue, QueueEvents } from 'bullmq';
import { batchesOf } from './job.ts';
import { logError, serveJobs } from './serve-jobs.ts';

/** The clients of the other systems are told of the end at once. */
const POLL_MS = 5;

const connection = { host: '127.0.0.1', port: Number(process.argv[2]), maxRetriesPerRequest: null };
const queue = new Queue('batches', { connection }).on('error', logError);
const flows = new FlowProducer({ connection }).on('error', logError);
const sums = new QueueEvents('sums', { connection }).on('error', logError);
// BullMQ keeps every finished job unless it is told otherwise: see "Auto-removal of jobs".
const opts = { removeOnComplete: true };

await sums.waitUntilReady();
await serveJobs(async (job) => {
  const children = batchesOf(job).map((data) => ({ name: 'batch', queueName: 'batches', data, opts }));
  if (job.kind === 'rows') {
    // "Flows": a parent runs after its children, and reads their values.
    const parent = await flows.add({ name: 'sum', queueName: 'sums', children });
    return parent.job.waitUntilFinished(sums);
  }
  // "Adding jobs in bulk" saves a round trip per job. Effects need no parent, so the job ends when the queue is empty.
  await queue.addBulk(children);
  while (Object.values(await queue.getJobCounts('waiting', 'active')).some((count) => count > 0)) await sleep(POLL_MS);
  return 0;
});
