/**
 * /v1/tasks/:epoch, its input and its output: the rows that runners read and write, in any format.
 *
 * Any node serves these: it asks the leader for the lease, and transfers the bytes itself. An output is stored on
 * enough disks before it is answered with a ticket. It becomes part of the job only when a report names the ticket and
 * moves the cursor past its points. So nothing depends on the memory of a leader, and outputs of a lost runner are
 * garbage-collected. On request, a ticket contains a small output itself (state/model/inline-outputs.ts).
 *
 * Invariants:
 * - A lease that has ended accepts nothing.
 * - Unless a ticket contains its output inline, that output is durable on as many voters as required.
 */

import type { FastifyRequest } from 'fastify';
import { addCount } from '../../base/collections/maps.ts';
import { PolarisError } from '../../base/errors.ts';
import { RUNNER_OUTPUT_BYTES_MAX } from '../../base/limits.ts';
import type { Handle } from '../../base/tables/handle.ts';
import { ORIGINS_HEADER } from '../../base/tables/row-origins.ts';
import { rangeText } from '../../base/text/range-text.ts';
import type { Epoch, Range } from '../../base/types.ts';
import type { ByteSource } from '../../data/arrow/sources.ts';
import { ANY_TABLE } from '../../data/table-limits.ts';
import { streamRowsFor } from '../../leader/lease-notifier.ts';
import { INLINE_HEADER, type LeaseJson, type OutputTicket } from '../../protocol/api/tasks.ts';
import { findTable } from '../../state/model/broadcast-tables.ts';
import type { StateView } from '../../state/model/views.ts';
import { refusalOfWork } from '../../state/model/worker-rights.ts';
import { DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import { slicesOf } from '../../state/streams/slices.ts';
import type { DatasetContext } from '../datasets/dataset-context.ts';
import type { Part } from '../datasets/table-bytes.ts';
import { UploadProgress } from '../datasets/upload-progress.ts';
import { json, SENT_TABLE, TABLE } from '../openapi/operation.ts';
import { ref } from '../openapi/schema.ts';
import type { HttpContext } from '../request/context.ts';
import { onLeader, readAtLeader } from '../request/forward.ts';
import { readTable } from '../request/node-calls.ts';
import { parse } from '../request/request-schema.ts';
import { tokenOf } from '../request/requester.ts';
import { sendTable } from '../request/send-bytes.ts';
import { pathText } from '../request/state-reads.ts';
import { perNamespace } from '../route/per-namespace.ts';
import { checkedRoute, type Route, rawRoute, withoutMetadata } from '../route/route.ts';
import { type InputQuery, inputQuery, outputQuery, parseEpoch } from './task-schema.ts';

/** Uploads of one task to one node at the same time: a runner sends one after the other, but a retry may overlap. */
export const RUNNER_UPLOADS_MAX = 4;

/** Uploads in progress, by task. */
const uploadsOf = perNamespace(() => new Map<Epoch, number>());

export const TASK_DATA_ROUTES: readonly Route<DatasetContext>[] = [
  checkedRoute('GET /v1/tasks/:epoch', {
    id: 'getTask',
    summary: 'Returns a task, unless its lease has ended',
    access: withoutMetadata('worker'),
    answer: 'LeaseJson',
    errors: ['STALE_EPOCH'],
    async handle(call) {
      const epoch = epochOf(call.request);
      return onLeader(call, { write: false }, async () =>
        call.reply.send(
          await readTable(call.context.api, 'linearizable', (table) => leaseJson(table, epoch, call.request)),
        ),
      );
    },
  }),
  checkedRoute('GET /v1/tasks/:epoch/input', {
    id: 'readInput',
    summary: 'Streams the input of a task, one row per point, or the `table` that its Master has sent',
    access: withoutMetadata('worker'),
    query: inputQuery,
    answer: { 200: TABLE },
    errors: ['STALE_EPOCH', 'NOT_FOUND', 'BAD_RANGE'],
    async handle(call) {
      const { context, request, reply, query } = call;
      const lease = await leaseOf(context, request);
      const parts =
        query.table !== undefined ? tableRows(lease, query.table, query) : PARTS[query.of ?? 'input'](lease, query);
      const [first, ...rest] = parts;
      const { giveOut } = await import('../datasets/table-bytes.ts');
      const wish = { first, ...(rest.length > 0 && { rest }), isForCode: (query.of ?? 'input') === 'input' };
      const table = giveOut(context.data, wish, request.headers.accept);
      reply.header('polaris-rows', String(parts.reduce((rows, { from, to }) => rows + to - from, 0)));
      return sendTable(call, table, parts);
    },
  }),
  rawRoute('POST /v1/tasks/:epoch/output', {
    id: 'storeOutput',
    summary: 'Uploads result rows, which a later `progress` or `complete` request commits',
    access: withoutMetadata('worker'),
    streams: true,
    query: outputQuery,
    headers: [ORIGINS_HEADER, INLINE_HEADER],
    body: { media: () => SENT_TABLE },
    answer: { 201: json(ref('OutputTicket')) },
    errors: ['STALE_EPOCH', 'BAD_RANGE', 'BAD_DATA'],
    async handle({ context, request, reply }) {
      context.streams.enter(context, reply);
      const { types, ...range } = parse(outputQuery, request.query, 'the query');
      if (range.start >= range.end)
        throw new PolarisError('BAD_RANGE', `an output needs start < end, not ${rangeText(range.start, range.end)}`);
      const lease = await leaseOf(context, request);
      checkWithin(lease, range);
      using _progress = new UploadProgress(request, reply);
      const leave = enter(uploadsOf(context), lease.epoch);
      try {
        const { takeIn } = await import('../datasets/table-bytes.ts');
        const body = request.body as ByteSource;
        const origins = request.headers[ORIGINS_HEADER]?.toString();
        const options = {
          types,
          // Always take the first row as the header, even if it looks like data, because a program wrote it.
          header: true,
          origins,
          continues: lease.output,
          limits: { ...ANY_TABLE, bytes: RUNNER_OUTPUT_BYTES_MAX },
          mayInline: request.headers[INLINE_HEADER] === 'true' && context.data.mayInline?.() === true,
        };
        const { columns: _, ...taken } = await takeIn(context.data, request.headers, body, options);
        const ticket: OutputTicket = { ...range, ...taken };
        return reply.code(201).send(ticket);
      } finally {
        leave();
      }
    },
  }),
];

interface Rows extends Part {
  readonly from: number;
  readonly to: number;
}
type Parts = readonly [Rows, ...Rows[]];

const PARTS = { input: inputRows, checkpoint: checkpointRows, columns: resultColumns };

function inputRows(lease: LeaseJson, query: InputQuery): Parts {
  const { job, input, slices } = lease;
  if (input === null && slices === undefined) {
    throw new PolarisError('NOT_FOUND', `job ${job} has no input: it was submitted without one`);
  }
  const from = query.from ?? lease.cursor;
  const to = query.to ?? lease.end;
  if (from > to) throw new PolarisError('BAD_RANGE', `from ${from} is after to ${to}`);
  checkWithin(lease, { start: from, end: to });
  return input === null ? streamRows(lease, { start: from, end: to }) : [{ hash: input.hash, from, to }];
}

function streamRows({ slices = [], columns }: LeaseJson, range: Range): Parts {
  const [oldest] = slices;
  if (oldest === undefined || range.start < oldest.start) {
    throw new PolarisError('ROWS_DROPPED', `row ${range.start} is done, and its stream has dropped it`);
  }
  const [first = { hash: oldest.handle.hash, from: 0, to: 0, columns }, ...rest] = slicesOf(slices, range).map(
    ({ handle, offset, start, end }) => ({ hash: handle.hash, from: offset, to: offset + end - start, columns }),
  );
  return [first, ...rest];
}

function checkpointRows({ epoch, checkpoint }: LeaseJson, query: InputQuery): Parts {
  if (checkpoint === undefined) throw new PolarisError('NOT_FOUND', `the task of epoch ${epoch} has no checkpoint`);
  return rowsOf(checkpoint.handle, 'the checkpoint', query);
}

function tableRows({ tables }: LeaseJson, name: string, query: InputQuery): Parts {
  if (query.of !== undefined) throw new PolarisError('BAD_REQUEST', 'the query may have "of" or "table", not both');
  const { handle } = findTable(tables, name);
  if (handle === null) throw new PolarisError('NOT_FOUND', `the table "${name}" has neither rows nor columns`);
  return rowsOf(handle, `the table "${name}"`, query);
}

function rowsOf({ hash, rows }: Handle, what: string, query: InputQuery): Parts {
  const [from, to] = [query.from ?? 0, query.to ?? rows];
  if (from >= 0 && from <= to && to <= rows) return [{ hash, from, to }];
  throw new PolarisError('BAD_RANGE', `${rangeText(from, to)} is outside of the ${rows} rows of ${what}`);
}

function resultColumns({ job, output }: LeaseJson): Parts {
  if (output === undefined) throw new PolarisError('NOT_FOUND', `job ${job} has no output`);
  return [{ hash: output.hash, from: 0, to: 0 }];
}

/** The lease, according to the leader. @throws PolarisError STALE_EPOCH, FORBIDDEN */
export function leaseOf(context: HttpContext, request: FastifyRequest): Promise<LeaseJson> {
  const epoch = epochOf(request);
  return readAtLeader(context, request, `/v1/tasks/${epoch}`, (table) => leaseJson(table, epoch, request));
}

function leaseJson(table: StateView, epoch: Epoch, request: FastifyRequest): LeaseJson {
  const task = table.task(epoch);
  const job = task === undefined ? undefined : table.job(task.job);
  if (task === undefined || job === undefined) {
    throw new PolarisError('STALE_EPOCH', `the lease of epoch ${epoch} has ended: stop its task, and claim another`);
  }
  const forbidden = refusalOfWork(tokenOf(request), [job.spec]);
  if (forbidden !== null) throw forbidden;
  const { worker, start, end, cursor, attempts, checkpoint } = task;
  const { id, name, input, tables } = job.spec;
  const [output] = job.outputs;
  return {
    epoch,
    job: id,
    name,
    worker,
    start,
    end,
    cursor,
    attempts,
    input,
    ...(tables && { tables }),
    ...streamRowsFor(table, job, { ...task, cursor: start }, DEFAULT_NAMESPACE),
    ...(output !== undefined && { output: output.handle }),
    ...(checkpoint !== null && { checkpoint }),
  };
}

/** @throws PolarisError BAD_REQUEST */
export function checkWithin(lease: LeaseJson, { start, end }: Range): void {
  if (lease.start <= start && start <= end && end <= lease.end) return;
  const detail = `${rangeText(start, end)} is outside of the task ${rangeText(lease.start, lease.end)}`;
  throw new PolarisError('BAD_REQUEST', detail);
}

/** @throws PolarisError OVERLOADED */
function enter(uploads: Map<Epoch, number>, epoch: Epoch): () => void {
  const count = uploads.get(epoch) ?? 0;
  if (count >= RUNNER_UPLOADS_MAX) {
    throw new PolarisError(
      'OVERLOADED',
      `${count} outputs of epoch ${epoch} are being uploaded; wait for their answers`,
    );
  }
  addCount(uploads, epoch, 1);
  return () => addCount(uploads, epoch, -1);
}

function epochOf(request: FastifyRequest): Epoch {
  return parseEpoch(pathText(request, 'epoch'));
}
