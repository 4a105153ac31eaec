/**
 * The two versions of a job's fields for its proof: that of the submit, and the present one.
 *
 * Invariant: a version is a hash that leaves out database passwords and tokens, so a proof can be shown to anybody.
 */

import { createHash } from 'node:crypto';
import type { Json } from '../../base/types.ts';
import {
  type FieldDifference,
  fieldDifferences,
  isReordering,
  judgesAnswers,
  maskedAt,
  withoutCredentials,
} from '../../protocol/api/job-fields.ts';
import type { VerifyJson } from '../../protocol/api/jobs.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { canonicalJson, orderedJson } from '../../state/model/job-spec.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import { rulesOf } from './bundled/bundled-rules.ts';

/** A field version shows as many hex digits as a code version. */
const VERSION_DIGITS = 6;

/** Lists the fields that have changed since the submit. Only the work, tokens, `expect` and `when` count. */
export function fieldChangesOf(spec: JobSpec): Pick<VerifyJson, 'fieldChanges'> {
  const { name, metadata, submittedMetadata, isOwnType, code } = spec;
  const isProven = isFunction(code) || rulesOf({ name, isBundled: isOwnType !== true }).provesFields === true;
  if (submittedMetadata === undefined || !isProven) return {};
  const fieldChanges = fieldDifferences(name, JSON.parse(submittedMetadata), JSON.parse(metadata), spec.keepsKeyOrder)
    .filter((one) => one.kind === 'work' || one.kind === 'tokens' || judgesAnswers(one))
    .map((difference) => ({ field: difference.path.join('.'), ...versionsOf(difference) }));
  return fieldChanges.length === 0 ? {} : { fieldChanges };
}

function versionsOf(difference: FieldDifference): { first: string; last: string } {
  const { path, kind, before, after } = difference;
  const textOf = isReordering(difference) ? orderedJson : canonicalJson;
  const versionOf = (value: Json | undefined, token: string): string => {
    if (value === undefined) return 'none';
    if (kind === 'tokens') return token;
    const text = textOf(maskedAt(path, withoutCredentials(value)) ?? null);
    return createHash('sha256').update(text).digest('hex').slice(0, VERSION_DIGITS);
  };
  return { first: versionOf(before, 'one token'), last: versionOf(after, 'another token') };
}
