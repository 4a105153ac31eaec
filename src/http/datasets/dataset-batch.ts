/**
 * POST /v1/datasets: many tables in one request. They are stored one after another as they arrive, each with a result
 * of its own, and a rejected table does not affect the others.
 *
 * Invariants: a dataset in the results is durable, even if the request fails later; the body is read no faster than it
 * is stored.
 */

import type { FastifyRequest } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import { SINCE } from '../../base/protocol.ts';
import type { ByteSource } from '../../data/arrow/sources.ts';
import type { TableResult, TableResults } from '../../protocol/api/datasets.ts';
import { TABLES_TYPE } from '../../protocol/api/media-types.ts';
import { BINARY, json } from '../openapi/operation.ts';
import { ref } from '../openapi/schema.ts';
import { PartialFailure, problemOf, toPolarisError } from '../request/problem.ts';
import { expectNothing } from '../request/request-schema.ts';
import { type Route, rawRoute, withoutMetadata } from '../route/route.ts';
import type { DatasetContext } from './dataset-context.ts';
import { parseTableHead } from './dataset-schema.ts';
import { commitDataset, mediaType } from './datasets.ts';
import { TableFrames, type TableHead } from './table-frames.ts';
import { UploadProgress } from './upload-progress.ts';

export const DATASET_BATCH_ROUTES: readonly Route<DatasetContext>[] = [
  rawRoute('POST /v1/datasets', {
    id: 'putDatasets',
    summary: 'Stores several datasets. If some are refused, the rest are still stored, and the status is 207',
    access: withoutMetadata('submit'),
    streams: true,
    body: { media: () => ({ [TABLES_TYPE]: BINARY }) },
    answer: { 200: json(ref('TableResults')), 207: json(ref('TableResults')) },
    async handle({ context, request, reply }) {
      context.streams.enter(context, reply);
      expectNothing(request.query, 'the query');
      const type = mediaType(request);
      if (type !== TABLES_TYPE) {
        throw new PolarisError(
          'UNSUPPORTED_MEDIA_TYPE',
          `the Content-Type is ${type ?? 'missing'}, but must be ${TABLES_TYPE}`,
        );
      }
      const frames = new TableFrames(request.body as ByteSource);
      const results: TableResult[] = [];
      using watch = new UploadProgress(request, reply);
      try {
        for (let head = await frames.next(); head !== null; head = await frames.next()) {
          results.push(await takeTable(context, request, head, frames.table(), watch));
        }
      } catch (thrown) {
        throw new PartialFailure(toPolarisError(thrown, context.log), results);
      }
      const isWhole = results.every(({ problem }) => problem === null);
      return reply.code(isWhole ? 200 : 207).send({ results } satisfies TableResults);
    },
  }),
];

async function takeTable(
  context: DatasetContext,
  request: FastifyRequest,
  head: TableHead,
  source: ByteSource,
  watch: UploadProgress,
): Promise<TableResult> {
  try {
    const { name, contentType, reading, ...retention } = parseTableHead(head);
    const { takeIn } = await import('./table-bytes.ts');
    const { handle, stamp, warnings } = await takeIn(context.data, { 'content-type': contentType }, source, {
      ...reading,
      suggestsDetect: true,
      marksValues: context.api.refusalBefore(SINCE.markedValues) === null,
      watch,
      limits: context.data.tableLimits,
    });
    const dataset = await commitDataset(context, request, name, { handle, stamp, ...retention });
    return { name, dataset: { ...dataset, ...(warnings && { warnings }) }, problem: null };
  } catch (thrown) {
    const { name } = head;
    const problem = problemOf(toPolarisError(thrown, context.log));
    return { name: typeof name === 'string' ? name : null, dataset: null, problem };
  }
}
