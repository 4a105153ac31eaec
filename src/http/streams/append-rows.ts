/**
 * Appends to streams: rows in any format become Arrow batches with the columns of the stream, one blob for many
 * appends, and one entry that numbers the rows.
 *
 * A blob has EXACT_COLUMN if one of its rows may lack a key of the stream's columns. Its handle has the hash of these
 * columns alone, so the replicated state treats all blobs alike.
 *
 * Invariants: an answered append is durable; one with a producer has its rows in the stream once, however often it is
 * repeated and whichever nodes it reaches.
 *
 * Loaded on demand, because it needs Arrow.
 */

import type { RecordBatch, Schema } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { GroupCollector, type GroupLimits } from '../../base/async/group-collector.ts';
import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import { NAMING_TRIES_MAX } from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { batchBytes } from '../../data/arrow/batch-cutter.ts';
import { joinBatches } from '../../data/arrow/batch-joiner.ts';
import type { BatchSource } from '../../data/arrow/sources.ts';
import { nullableSchema, schemaHash } from '../../data/arrow/table-schema.ts';
import { hasExactColumn, visibleFields, withoutExact } from '../../data/rows/exact-rows.ts';
import { mayLackKeys, withKeysFrom, withOneSchema } from '../../data/rows/key-lists.ts';
import type { AppendJson } from '../../protocol/api/streams.ts';
import { APPENDS_PER_GROUP_MAX } from '../../state/codec/stream-shapes.ts';
import type { AppendOutcome } from '../../state/model/outcomes.ts';
import type { Append, AppendGroup } from '../../state/model/stream-types.ts';
import { DEFAULT_NAMESPACE, qualified } from '../../state/namespaces/namespace.ts';
import { storeBatches, type TakenIn } from '../datasets/table-bytes.ts';
import type { DataContext } from '../request/context.ts';
import { atLeader } from '../request/forward.ts';
import { appendRows, createStream } from '../request/node-calls.ts';
import { fitted, type StreamColumns } from './stream-columns.ts';
import { APPEND_BYTES_SMALL } from './stream-schema.ts';

/** The routes by which a node sends its appends to the leader (appends.ts). */
const ROWS_ROUTE = '/data/rows';
const STREAMS_ROUTE = '/data/streams';

/**
 * Limits on a group of appends. Each append takes about 30 bytes of the log entry. Larger blobs would be no cheaper per
 * byte. A backlog of 16 groups takes about a second on a slow disk.
 */
const GROUP: GroupLimits = {
  items: APPENDS_PER_GROUP_MAX,
  bytes: APPEND_BYTES_SMALL,
  waitingBytes: 16 * APPEND_BYTES_SMALL,
};

type Producer = Omit<Append, 'rows'>;
type Appended = Exclude<AppendOutcome, { readonly kind: 'refused' }>;

/** An append that fits into memory. */
interface SmallAppend extends Append {
  readonly batches: RecordBatch[];
  readonly bytes: number;
}

/** The appends that this node takes, for one namespace. */
export class StreamAppends {
  readonly #context: DataContext;
  /** One collector per stream and schema, kept only while it has appends. */
  readonly #collectors = new Map<string, GroupCollector<SmallAppend, Appended>>();

  constructor(context: DataContext) {
    this.#context = context;
  }

  /** False while a member runs 0.7.0, which would take EXACT_COLUMN for a column of the stream. */
  get listsKeys(): boolean {
    return this.#context.api.refusalBefore(SINCE.markedValues) === null;
  }

  /**
   * @param columns the columns of the stream; null if it has none yet
   * @throws PolarisError that says why the rows were refused
   */
  async append(
    stream: string,
    producer: Producer,
    batches: BatchSource,
    columns: StreamColumns | null,
  ): Promise<AppendJson> {
    const iterator = fittedTo(batches, columns, this.listsKeys)[Symbol.asyncIterator]();
    const head = await headOf(iterator);
    // An empty list of rows is not stored, since the stream would then have no columns for the later ones.
    if (columns === null && head.rows === 0 && head.batches.every(({ schema }) => visibleFields(schema).length === 0)) {
      await this.#create(stream);
      return { stream, start: 0, end: 0, repeated: false };
    }
    const { schema } = withoutExact(must(head.batches[0], 'a source of batches yields at least one'));
    const outcome =
      head.bytes > GROUP.bytes
        ? await this.#appendLarge(stream, schema, producer, joined(head.batches, iterator))
        : await this.#appendSmall(stream, schema, { ...producer, ...head });
    const { start, rows, isRepeated: repeated } = outcome;
    return { stream, start, end: start === null ? null : start + rows, repeated };
  }

  async #appendSmall(stream: string, schema: Schema, append: SmallAppend): Promise<Appended> {
    const key = `${stream} ${schemaHash(schema)}`;
    const collector =
      this.#collectors.get(key) ??
      new GroupCollector<SmallAppend, Appended>(GROUP, async (appends) => {
        const stored = await this.#store(schema, joinBatches(withOneSchema(appends.flatMap(({ batches }) => batches))));
        return (await this.#commit(stream, stored, appends)).map(answerOf);
      });
    this.#collectors.set(key, collector);
    try {
      return await collector.add(append);
    } finally {
      if (collector.isIdle) this.#collectors.delete(key);
    }
  }

  async #appendLarge(stream: string, schema: Schema, producer: Producer, batches: BatchSource): Promise<Appended> {
    const stored = await this.#store(schema, batches);
    const [outcome] = await this.#commit(stream, stored, [{ ...producer, rows: stored.handle.rows }]);
    const answer = answerOf(outcome ?? { kind: 'refused', code: 'OVERLOADED', detail: 'the append has no outcome' });
    if (answer instanceof PolarisError) throw answer;
    return answer;
  }

  async #store(schema: Schema, batches: BatchSource): Promise<TakenIn> {
    const { handle, stamp } = await storeBatches({ blobStore: this.#context.data.blobStore }, batches);
    return { handle: { ...handle, schema: schemaHash(schema) }, stamp };
  }

  async #commit(
    stream: string,
    { handle, ...stored }: TakenIn,
    appends: readonly Append[],
  ): Promise<readonly AppendOutcome[]> {
    const named = appends.map(({ producer, sequence, rows }) => ({ producer, sequence, rows }));
    let { stamp } = stored;
    for (let tries = 1; ; tries++) {
      const group: AppendGroup = { stream, handle, stamp, appends: named };
      const outcomes = await this.#atLeader(ROWS_ROUTE, group, () => appendRows(this.#context.api, group));
      // If the commit is slow, the garbage collector condemns the copies. This node still has one and restamps it.
      const isCondemned = outcomes.some((outcome) => outcome.kind === 'refused' && outcome.code === 'BLOB_CONDEMNED');
      if (!isCondemned || tries === NAMING_TRIES_MAX) return outcomes;
      stamp = await this.#context.data.blobStore.restamp(handle.hash);
    }
  }

  async #create(stream: string): Promise<void> {
    const created = this.#atLeader(STREAMS_ROUTE, { stream }, () => createStream(this.#context.api, stream));
    // A leader of 0.7.0 lacks the route. The append then creates nothing, as on that leader itself.
    await created.catch(unless('NOT_FOUND'));
  }

  /** Commits on the leader. This node authenticates as a peer, having checked the clients' tokens itself. */
  #atLeader<T>(path: string, body: { readonly stream: string }, commit: () => Promise<T>): Promise<T> {
    const { namespace } = this.#context;
    const forwarded = {
      request: { headers: {} },
      method: 'POST',
      path,
      // Count as a write even with a producer: the client must learn of an unknown outcome, and retries by itself.
      write: true,
      body: { ...body, stream: qualified(namespace, body.stream) },
    };
    return atLeader({ ...this.#context, namespace: DEFAULT_NAMESPACE }, forwarded, commit);
  }
}

function answerOf(outcome: AppendOutcome): Appended | PolarisError {
  return outcome.kind === 'refused' ? new PolarisError(outcome.code, outcome.detail) : outcome;
}

async function* fittedTo(batches: BatchSource, columns: StreamColumns | null, listsKeys: boolean): BatchSource {
  let schema = columns?.schema;
  let needsLists: boolean | undefined;
  for await (const batch of batches) {
    const shown = withoutExact(batch);
    schema ??= nullableSchema(shown.schema);
    needsLists ??= listsKeys && (hasExactColumn(batch.schema) || mayLackKeys(shown.schema, schema));
    const made = fitted(shown, schema, columns?.changes);
    yield needsLists ? withKeysFrom(batch, made) : made;
  }
}

/** Reads all batches, or the first ones until they no longer fit into a group. */
async function headOf(iterator: AsyncIterator<RecordBatch>): Promise<Omit<SmallAppend, keyof Producer>> {
  const batches: RecordBatch[] = [];
  let bytes = 0;
  while (bytes <= GROUP.bytes) {
    const { done, value } = await iterator.next();
    if (done === true) break;
    batches.push(value);
    bytes += batchBytes(value);
  }
  return { batches, bytes, rows: batches.reduce((sum, { numRows }) => sum + numRows, 0) };
}

async function* joined(batches: RecordBatch[], rest: AsyncIterator<RecordBatch>): BatchSource {
  try {
    for (let batch = batches.shift(); batch !== undefined; batch = batches.shift()) yield batch;
    for (let next = await rest.next(); next.done !== true; next = await rest.next()) yield next.value;
  } finally {
    await rest.return?.();
  }
}
