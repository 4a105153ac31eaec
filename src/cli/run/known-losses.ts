/**
 * The losses that keep a run from succeeding although its rows are done: wrong rows in the database of a backfill, and
 * files that were not synced.
 */

import type { VerifyJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { lostFilesAdvice, lostFilesText } from '../../run/durability/lost-files.ts';
import type { Invocation, Start } from '../../run/model/backend.ts';
import { sinkProblem } from '../../state/model/sink-problem.ts';

/** Call it after the engine has finished. */
export async function knownLosses(
  { engine, work }: Invocation,
  { job, how }: Start,
  { sink }: VerifyJson,
): Promise<readonly string[]> {
  // While rows still run, `--amend` is about another change, and the user may not have seen the loss yet.
  const files = (await engine.lostFiles?.(job.id, how === 'stored' && work.isAmend)) ?? null;
  const losses = [sinkProblem(sink), files && lostFilesText(files, lostFilesAdvice('--again', '--amend'))];
  return losses.filter((loss) => loss !== null).map(plainText);
}
