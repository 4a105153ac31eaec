/**
 * Releases up to protocol version 7 read `body.items.0=a` as an object with the key "0", and later ones read it as a list.
 *
 * Invariant: a command whose run has begun with the object keeps that reading, since another body would start it over.
 */
import { isDeepStrictEqual } from 'node:util';
import { RunFolder } from '../folder/run-folder.ts';
import type { Backend } from '../model/backend.ts';
import type { RunHost } from '../model/host.ts';
import { forwardWarnings } from '../model/host.ts';
import { formerKeyOf, keyOf } from '../model/identity.ts';
import type { Submission } from '../model/submission.ts';
import type { Work } from '../model/work.ts';
import { replacesLastJob } from '../versions/changed-code.ts';
import { relativesOf } from './relatives.ts';

const WARNING =
  'the run of this command has objects with the keys 0, 1, … in its body, and keeps them. For lists, add --amend to continue it, or --again to run all rows';

export async function withFormerBody(
  host: RunHost,
  { scope, runs }: Backend,
  work: Work,
  metadata: NonNullable<Submission['metadata']>,
): Promise<Work> {
  const request = { ...work.request, metadata };
  if (isDeepStrictEqual(request, work.request)) return work;
  const namespace = scope?.namespace;
  const former = { ...work, request, key: keyOf(request, work.content, namespace) };
  const withLists = { ...work, formerKeys: [former.key, formerKeyOf(request, work.content, namespace)] };
  const hasKey = async ({ key, request, content }: Work): Promise<boolean> => {
    for (const one of new Set([key, formerKeyOf(request, content, namespace)]))
      if (runs.isRemoved(one) || (await runs.has(one, request.id))) return true;
    return false;
  };
  if (work.isAmend || (await hasKey(work))) return withLists;
  // A job that was amended, or has another token, is under another key.
  const jobs = await runs.candidates(work);
  const hasRelative = (reading: Work): boolean =>
    relativesOf(reading, namespace, jobs).some(({ changes }) => changes.every(({ kind }) => kind !== 'work'));
  if (hasRelative(work) || !(hasRelative(former) || (await hasKey(former)))) return withLists;
  forwardWarnings(host, { warnings: [WARNING] });
  const isOutdated = scope === null && work.codePaths !== null && replacesLastJob(new RunFolder(), former.key, request);
  return { ...former, isOutdated };
}
