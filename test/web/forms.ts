/** Forms of the bundled job types, with their real schemas. */
import { exec } from '../../jobs/exec/index.ts';
import { METADATA_SCHEMA } from '../../jobs/http/metadata.ts';
import { Sql } from '../../jobs/sql/index.ts';
import { type JobTypeJson, jobTypeJson } from '../../src/protocol/api/job-types.ts';
import { emptyForm, type JobForm } from '../../src/web/form/job-form.ts';

const TYPES: readonly JobTypeJson[] = [
  jobTypeJson({ name: 'exec', metadataSchema: exec.metadata }),
  jobTypeJson({ name: 'http', metadataSchema: METADATA_SCHEMA }),
  jobTypeJson({
    name: 'sql',
    metadataSchema: Sql.metadata,
    plans: true,
    deliveries: Sql.deliveries,
    settable: Sql.settable,
    commitEvery: Sql.commitEvery,
  }),
];

/** Any other name is a type without a schema. */
export function typeOf(name: string): JobTypeJson {
  return TYPES.find((type) => type.name === name) ?? jobTypeJson({ name });
}

export function formOf(name: string, changes: Partial<JobForm> = {}): JobForm {
  return { ...emptyForm(typeOf(name)), ...changes };
}
