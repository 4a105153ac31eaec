/**
 * Job type csv-clean: cleans a CSV dataset in three stages, with a checkpoint after each.
 *
 *     polaris dataset put people people.csv
 *     polaris job submit csv-clean dataset=people required=email lower=email
 *
 * It trims texts and replaces empty ones by null, drops rows without a required value, and converts some columns to
 * lower case.
 */
import { Master, type Plan, type PlannedJob } from '../../src/jobtype/master.ts';
import { pipeline } from '../../src/jobtype/pipeline.ts';

export interface CsvCleanMetadata {
  readonly dataset: string;
  /** Rows without a value in one of these columns are dropped. */
  readonly required?: readonly string[];
  /** Text columns to convert to lower case. */
  readonly lower?: readonly string[];
}

const NAMES = { type: 'array', items: { type: 'string' } };
const METADATA = {
  type: 'object',
  description: 'Example: trims a dataset, drops incomplete rows and converts columns to lower case.',
  examples: [{ dataset: 'people', required: ['email'], lower: ['email'] }],
  required: ['dataset'],
  additionalProperties: false,
  properties: {
    dataset: { type: 'string', description: 'The dataset to clean.' },
    required: { ...NAMES, description: 'Columns without which a row is dropped.' },
    lower: { ...NAMES, description: 'Columns to convert to lower case.' },
  },
};

/** Imported with the first batch, because every node loads this file when it starts and should not load Arrow. */
const clean = () => import('./clean.ts');

export const CsvClean = pipeline<CsvCleanMetadata>('csv-clean', { metadata: METADATA })
  .stage('trim', async (batch) => (await clean()).trim(batch))
  .stage('complete', async (batch, { task }) => (await clean()).complete(batch, task.metadata.required ?? []))
  .stage('lower', async (batch, { task }) => (await clean()).lower(batch, task.metadata.lower ?? []))
  .checkpoints('every-stage');

export class CleanedTable extends Master<CsvCleanMetadata> {
  override plan({ metadata }: PlannedJob<CsvCleanMetadata>): Plan {
    return { input: metadata.dataset };
  }
}
