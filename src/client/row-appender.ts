/**
 * RowAppender: sends tables that are appended at the same time in one request.
 *
 * Invariants: the rows of a stream are stored in the order of the calls; rows that do not fit fail only their own call.
 *
 * Loaded on demand, because it needs Arrow.
 */

import { type Data, type Field, type RecordBatch, Schema, type Table } from 'apache-arrow';
import { assert } from '../base/assert.ts';
import { GroupCollector, type GroupLimits } from '../base/async/group-collector.ts';
import type { PolarisError } from '../base/errors.ts';
import { MIB } from '../base/units.ts';
import { writeArrowStream } from '../data/arrow/arrow-stream.ts';
import { batchBytes } from '../data/arrow/batch-cutter.ts';
import { joinBatches } from '../data/arrow/batch-joiner.ts';
import { batchOf, dataOf, emptyBatch } from '../data/arrow/column-builder.ts';
import { typeText } from '../data/arrow/column-type.ts';
import { plainBatch } from '../data/arrow/plain-columns.ts';
import { bytesOf } from '../data/arrow/sources.ts';
import { checkSchema, nullableSchema, plainSchema } from '../data/arrow/table-schema.ts';
import { withoutExact } from '../data/rows/exact-rows.ts';
import { withKeysFrom, withOneSchema } from '../data/rows/key-lists.ts';
import { MEDIA_TYPES } from '../protocol/api/media-types.ts';
import type { AppendJson } from '../protocol/api/streams.ts';
import { tableWithKeys } from './given-keys.ts';
import { isMisfit, StreamProducer } from './stream-producer.ts';
import type { Columns } from './table-like.ts';
import { asPolarisError } from './transport/answers.ts';
import type { Api } from './transport/api.ts';

/** A request of this size takes some ms. A program that does not await its appends fails when 64 MiB wait. */
const GROUP: GroupLimits = { items: 10_000, bytes: 1 * MIB, waitingBytes: 64 * MIB };
/** Maximum streams with a cached collector. Beyond that, idle collectors and their producers are evicted. */
const COLLECTORS_MAX = 1_000;

interface Rows {
  readonly batches: readonly RecordBatch[];
  readonly rows: number;
  readonly bytes: number;
}

export class RowAppender {
  readonly #api: Api;
  /** Collectors by stream, with the most recently used one last. */
  readonly #collectors = new Map<string, GroupCollector<Rows, AppendJson>>();

  constructor(api: Api) {
    this.#api = api;
  }

  /** @throws PolarisError BAD_DATA, OVERLOADED, and what the cluster answers */
  async append(stream: string, given: Table | Columns): Promise<AppendJson> {
    // Nothing is awaited before the rows are queued, so no call overtakes another.
    const table = tableWithKeys(given);
    const schema = nullableSchema(plainSchema(table.schema));
    checkSchema(schema);
    // An empty batch of apache-arrow may lack its columns.
    const filled = table.batches.filter(({ numRows }) => numRows > 0).map((batch) => plainBatch(batch, schema));
    const batches = filled.length > 0 ? filled : [emptyBatch(schema)];
    const bytes = batches.reduce((sum, batch) => sum + batchBytes(batch), 0);
    return this.#collectorOf(stream).add({ batches, rows: table.numRows, bytes });
  }

  #collectorOf(stream: string): GroupCollector<Rows, AppendJson> {
    const collector = this.#collectors.get(stream) ?? this.#collector(stream);
    this.#collectors.delete(stream);
    this.#collectors.set(stream, collector);
    for (const [other, { isIdle }] of this.#collectors) {
      if (this.#collectors.size <= COLLECTORS_MAX) break;
      if (isIdle && other !== stream) this.#collectors.delete(other);
    }
    return collector;
  }

  #collector(stream: string): GroupCollector<Rows, AppendJson> {
    const producer = new StreamProducer(this.#api, stream);
    return new GroupCollector(GROUP, (group) => sendInParts(producer, group));
  }
}

/**
 * Sends a group, and bisects it if its tables cannot share a request or its rows are refused. This takes at most two
 * requests per append.
 */
async function sendInParts(producer: StreamProducer, group: readonly Rows[]): Promise<(AppendJson | PolarisError)[]> {
  const answers: (AppendJson | PolarisError)[] = [];
  const parts = [group];
  for (let part = parts.pop(); part !== undefined; part = parts.pop()) {
    try {
      const batches = withCommonColumns(part.flatMap((one) => one.batches));
      if (batches !== null) {
        const body = await bytesOf(writeArrowStream(joinBatches(batches)));
        answers.push(...sharesOf(await producer.send(body, { contentType: MEDIA_TYPES.arrow }), part));
        continue;
      }
    } catch (thrown) {
      const error = asPolarisError(thrown);
      if (!isMisfit(error)) return group.map((_, at) => answers[at] ?? error);
      if (part.length === 1) {
        answers.push(error);
        continue;
      }
    }
    assert(part.length > 1, 'the batches of one append have the same columns');
    parts.push(part.slice(part.length >> 1), part.slice(0, part.length >> 1));
  }
  return answers;
}

function sharesOf(answer: AppendJson, part: readonly Rows[]): AppendJson[] {
  let { start } = answer;
  return part.map(({ rows }) => {
    const own = { ...answer, start, end: start === null ? null : start + rows };
    start = own.end;
    return own;
  });
}

/**
 * Gives all batches one schema. A missing or all-null column takes its type from the other batches. Returns null if the
 * types conflict. Each row keeps its keys.
 */
function withCommonColumns(batches: readonly RecordBatch[]): RecordBatch[] | null {
  const fields = new Map<string, { readonly field: Field; readonly hasValues: boolean }>();
  for (const { schema, data } of batches.map(withoutExact)) {
    for (const [at, field] of schema.fields.entries()) {
      const [known, hasValues] = [fields.get(field.name), !isAllNull(data.children[at]!)];
      if (known === undefined || (hasValues && !known.hasValues)) fields.set(field.name, { field, hasValues });
      else if (hasValues && typeText(field.type) !== typeText(known.field.type)) return null;
    }
  }
  const common = new Schema(Array.from(fields.values(), ({ field }) => field));
  const widened = batches.map((batch) => {
    const { schema, data, numRows } = batch;
    const own = new Map(schema.fields.map(({ name }, at) => [name, data.children[at]]));
    const columns = common.fields.map(({ name, type }) => {
      const column = own.get(name);
      const fits = column !== undefined && (!isAllNull(column) || typeText(column.type) === typeText(type));
      return fits ? column : dataOf(type, new Array<null>(numRows).fill(null));
    });
    return withKeysFrom(batch, batchOf(common, columns, numRows));
  });
  return withOneSchema(widened);
}

function isAllNull({ nullCount, length }: Data): boolean {
  return nullCount === length;
}
