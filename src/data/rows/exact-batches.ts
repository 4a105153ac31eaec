/**
 * Makes the batches of a result, whose rows the next job gets as they were (exact-rows.ts).
 */
import type { RecordBatch, Schema } from 'apache-arrow';
import { exactSchema, visibleFields, withExactColumn, withSources } from './exact-rows.ts';
import { hasSources, type Source, type SourceOf, sourcesFor } from './exact-sources.ts';
import type { FlatRows } from './plain-rows.ts';
import { batchesOfRows, fitted } from './row-batches.ts';
import { withMixedValues } from './shown-columns.ts';

/** Like `batchesOfRows`. */
export function* exactBatches(groups: () => Iterable<FlatRows>): Generator<RecordBatch> {
  let schema: Schema | undefined;
  let sources: Iterator<Source | null> | null = null;
  for (const batch of batchesOfRows(groups)) {
    if (schema === undefined) {
      const sourceOf = sourcesFor(visibleFields(batch.schema));
      if (hasSources(groups(), sourceOf)) sources = eachSource(groups(), sourceOf);
      schema = exactSchema(sources === null ? batch.schema : withExactColumn(batch.schema));
    }
    const [marked, rest] = [fitted(batch, schema), sources];
    yield rest === null ? marked : withSources(marked, () => rest.next().value, withMixedValues);
  }
}

function* eachSource(groups: Iterable<FlatRows>, sourceOf: SourceOf): Generator<Source | null> {
  for (const { keys, cells } of groups) {
    for (let row = 0, first = 0; row < keys.length; first += keys[row++]!.length)
      yield sourceOf(keys[row]!, cells, first);
  }
}
