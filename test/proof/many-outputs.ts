/**
 * Does a job over a range end with flat memory if it has far more outputs than a job may hold?
 *
 *   tsx test/proof/many-outputs.ts [ROWS]
 *
 * The job has no option, so every 100 points make an output. Each point emits 40 numbers. The result must have each
 * once, in order.
 */
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { RecordBatchReader } from 'apache-arrow';
import { must } from '../../src/base/assert.ts';
import { OUTPUTS_PER_JOB_MAX } from '../../src/base/limits.ts';
import { type CappedNodes, say, withCappedNodes } from './capped-nodes.ts';

const ROWS_PER_POINT = 40;
const HEAP_MIB = 256;
const RESIDENT_MIB_MAX = 768;
/**
 * Maximum ratio of the peak memory at the end to that at 70 %, when the job has already held as many outputs as it ever
 * will.
 */
const GROWTH_MAX = 1.25;
const ARROW = pathToFileURL(createRequire(import.meta.url).resolve('apache-arrow')).href;
const CODE = `
import arrow from '${ARROW}';
export class Numbers {
  async work(task) {
    for await (const { start, end } of task.chunks(100)) {
      const n = new Int32Array((end - start) * ${ROWS_PER_POINT}).map((_, at) => start * ${ROWS_PER_POINT} + at);
      await task.emit(arrow.makeTable({ n }));
    }
  }
}`;

const rowCount = Number(process.argv[2] ?? 1e8);

/** Rows of the result, up to the first wrong one. */
async function rightRows(url: string): Promise<number> {
  const response = await fetch(url, { headers: { accept: 'application/vnd.apache.arrow.stream' } });
  if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`);
  let next = 0;
  for await (const batch of await RecordBatchReader.from(must(response.body, 'a result has a body'))) {
    const numbers = must(batch.getChildAt(0), 'there is a column').toArray() as Int32Array;
    for (let at = 0; at < numbers.length; at++, next++) if (numbers[at] !== next) return next;
  }
  return next;
}

async function measure({ cluster, client, peakMib }: CappedNodes): Promise<boolean> {
  const startedAt = performance.now();
  const seconds = () => Math.round((performance.now() - startedAt) / 1_000);
  const { id, options } = await client.submit({ name: 'numbers', start: 0, end: rowCount / ROWS_PER_POINT });
  const peaks: number[] = [];
  for (let tenth = 1; tenth <= 10; tenth++) {
    await cluster.until(`${tenth} tenths of the job`, async () => {
      const { state, reason, progress } = await client.show(id);
      if (reason !== null) throw new Error(`the job is ${state}: ${reason}`);
      return (tenth < 10 ? progress.done >= (progress.total * tenth) / 10 : state === 'done') || null;
    });
    peaks.push(peakMib());
    say(`${10 * tenth} % after ${seconds()} s: at most ${peaks.at(-1)} MiB resident`);
  }
  const took = seconds();
  const right = await rightRows(`${cluster.url(await cluster.leader())}/v1/jobs/${id}/result`);
  const outputs = rowCount / ROWS_PER_POINT / options.commitEvery;
  const [early, end] = [must(peaks[6], 'seven tenths'), must(peaks[9], 'ten tenths')];
  say(
    `${right.toLocaleString('en')} right rows of ${outputs.toLocaleString('en')} outputs after ${took} s, without a pause; ` +
      `the node had at most ${early} MiB at 70 %, ${end} MiB at the end and ${peakMib()} MiB with the read`,
  );
  const isFlat = end <= GROWTH_MAX * early && peakMib() <= RESIDENT_MIB_MAX;
  return right === rowCount && outputs > OUTPUTS_PER_JOB_MAX && isFlat;
}

const options = { count: 1, slots: 4, heapMib: HEAP_MIB, types: { numbers: CODE } };
process.exitCode = (await withCappedNodes(options, measure)) ? 0 : 1;
