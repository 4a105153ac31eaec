/**
 * KnownColumns: the columns of streams, from the blob with their last rows and the changes that were made.
 *
 * Loaded on demand, because it needs Arrow.
 */

import type { Schema } from 'apache-arrow';
import type { FastifyRequest } from 'fastify';
import { LRUCache } from 'lru-cache';
import { PolarisError } from '../../base/errors.ts';
import { hasCode, unless } from '../../base/failures/expected-errors.ts';
import type { Handle, SchemaHash } from '../../base/tables/handle.ts';
import { schemaWithRules } from '../../data/changed-columns.ts';
import { withoutExactColumn } from '../../data/rows/exact-rows.ts';
import type { StreamJson } from '../../protocol/api/streams.ts';
import { openFile } from '../datasets/table-bytes.ts';
import type { DataContext } from '../request/context.ts';
import { readTable } from '../request/node-calls.ts';
import type { StreamColumns } from './stream-columns.ts';
import { streamAtLeader } from './stream-json.ts';

/** Number of cached schemas, at a few kilobytes each. */
const KEPT_MAX = 256;

type Described = Pick<StreamJson, 'handle' | 'columnChanges'>;

export class KnownColumns {
  readonly #context: DataContext;
  readonly #kept = new LRUCache<SchemaHash, Schema>({ max: KEPT_MAX });

  constructor(context: DataContext) {
    this.#context = context;
  }

  /** Returns the columns from the local replica, which may lag behind the leader. Null before the first append. */
  async local(request: FastifyRequest, name: string): Promise<StreamColumns | null> {
    const look = readTable(this.#context.api, 'local', (table): Described => {
      const stream = table.stream(name);
      return { handle: stream?.chunks.at(-1)?.handle ?? null, columnChanges: stream?.columnChanges ?? [] };
    });
    // A node with the worker role has no state.
    return (await this.#of(name, await look.catch(unless('NO_LEADER')))) ?? this.latest(request, name);
  }

  /** Returns the columns from the leader, including every acknowledged change. */
  async latest(request: FastifyRequest, name: string): Promise<StreamColumns | null> {
    return this.#of(name, await streamAtLeader(this.#context, request, name).catch(unless('NOT_FOUND')));
  }

  async #of(name: string, stream: Described | null): Promise<StreamColumns | null> {
    const { handle = null, columnChanges: changes = [] } = stream ?? {};
    if (handle === null) return null;
    const stored = this.#kept.get(handle.schema) ?? (await this.#stored(name, handle));
    this.#kept.set(handle.schema, stored);
    return { schema: changes.length === 0 ? stored : schemaWithRules(stored, changes), changes };
  }

  async #stored(name: string, handle: Handle): Promise<Schema> {
    try {
      return withoutExactColumn((await openFile(this.#context.data.blobStore, handle)).schema);
    } catch (thrown) {
      if (!hasCode(thrown, 'BLOB_MISSING')) throw thrown;
      const advice = 'If they are lost, as after a restore without data, remove it with stream rm and append again';
      const detail = `the columns of stream "${name}" are stored with its last rows: ${thrown.detail}. ${advice}`;
      throw new PolarisError('BLOB_MISSING', detail, { cause: thrown });
    }
  }
}
