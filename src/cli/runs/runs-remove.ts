/**
 * Selects runs by name, id, state or age, removes them, and says what their commands will do next.
 */
import { ERRORS, PolarisError } from '../../base/errors.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { emptyTrash, trimTombstones } from '../../run/folder/clean-up.ts';
import { FOLDER } from '../../run/folder/local-runs.ts';
import { RunFolder } from '../../run/folder/run-folder.ts';
import { UNIQUE_ID_LENGTH } from '../../run/folder/run-jobs.ts';
import { type ListedRun, listRuns, type RunState } from '../../run/inventory/list-runs.ts';
import { type NextCommand, removeRun } from '../../run/inventory/remove-run.ts';
import { hostOf } from '../run/cli-host.ts';
import { type CliArguments, listOf, pastOf, wantsJson } from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';
import { renderJson, shortId } from '../terminal/render.ts';
import { renderBytes } from '../terminal/transfer-progress.ts';
import { type RunJson, runJson } from './runs-list.ts';

const FINISHED: readonly RunState[] = ['done', 'cancelled', 'replaced'];

const NEXT_TEXTS: { readonly [next in NextCommand]: string } = {
  'starts-fresh': 'The next command with this name runs all rows.',
  'runs-anew': 'The same command runs all rows; with --reuse or --id it is refused.',
  'needs-again': 'The same command is refused until you add --again, which runs all rows.',
  'asks-database': 'The same command asks the database which rows are done.',
  'map-starts-over': 'The same map runs all items; with reuse or at-most-once it needs again=True.',
  'script-starts-over': 'The same script runs all rows.',
};

/** A run that cannot be removed does not stop the removal of the others. */
export async function removeRuns(io: CliIo, args: CliArguments): Promise<number> {
  const host = hostOf(io);
  const folder = new RunFolder();
  const words = listOf(args, 'runs');
  const filter = filterOf(args, io.now());
  if ((words.length === 0) === (filter === null)) {
    throw new PolarisError('USAGE', 'either name the runs, or select them with --finished, --older-than or --all');
  }
  const runs = await listRuns(host, folder);
  const selected = new Set(filter === null ? words.flatMap((word) => findRuns(runs, word)) : runs.filter(filter));
  if (selected.size === 0) io.stderr.write(`No run in ${FOLDER}/ matches.\n`);

  const removed: (RunJson & { readonly next: NextCommand })[] = [];
  let exit = 0;
  for (const run of selected) {
    const label = plainText(run.name ?? shortId(run.id));
    try {
      const next = await removeRun(host, folder, run.id);
      removed.push({ ...runJson(run), next });
      if (!wantsJson(args)) io.stdout.write(`Removed ${label} (${renderBytes(run.bytes)}). ${NEXT_TEXTS[next]}\n`);
    } catch (thrown) {
      if (!(thrown instanceof PolarisError)) throw thrown;
      io.stderr.write(`polaris: ${label} is not removed: ${plainText(thrown.detail)}\n`);
      // A filter is expected to pass over live runs.
      if (filter === null || thrown.code !== 'ALREADY_RUNNING') exit = ERRORS[thrown.code].exit;
    }
    // On a full disk, the next tombstone needs this space.
    await emptyTrash(folder);
  }
  trimTombstones(folder);
  if (wantsJson(args)) io.stdout.write(renderJson(removed));
  return exit;
}

/** Returns null if no flag selects runs. A run must match all flags. */
function filterOf(args: CliArguments, now: number): ((run: ListedRun) => boolean) | null {
  const before = pastOf(args, 'older-than', now);
  const onlyFinished = args['finished'] === true;
  if (before === null && !onlyFinished && args['all'] !== true) return null;
  return ({ state, updatedAt }) =>
    (!onlyFinished || FINISHED.includes(state)) && (before === null || updatedAt < before);
}

/**
 * An id needs all the digits that the list shows, so that a mistyped name removes nothing.
 * @throws PolarisError NOT_FOUND, AMBIGUOUS_ID
 */
function findRuns(runs: readonly ListedRun[], word: string): readonly ListedRun[] {
  const hasId = ({ id, job }: ListedRun): boolean =>
    word.length >= UNIQUE_ID_LENGTH && [id, job?.id].some((one) => one?.startsWith(word.toLowerCase()));
  // The rounds of a backfill with `--catch-up` share its name.
  const named = runs.filter(({ name }) => name === word);
  if (named.length > 0) return named;
  const found = runs.filter(hasId);
  if (found.length > 1) {
    throw new PolarisError('AMBIGUOUS_ID', `"${word}" matches several runs: ${found.map(({ id }) => id).join(', ')}`);
  }
  if (found.length === 1) return found;
  throw new PolarisError('NOT_FOUND', `no run in ${FOLDER}/ has the name or id "${word}"; polaris runs lists them`);
}
