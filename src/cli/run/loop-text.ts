/**
 * The words for the notices of a script's loops. The script prints them, so they are the same in Python and TypeScript.
 */
import { RERUN_VARIABLE } from '../../client/loop/protocol.ts';
import { plainText, pointsOf } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import type { LoopNotice, RowCounts } from '../../run/loop/loop-notices.ts';
import type { Change } from '../../run/loop/previous-call.ts';
import { renderSeconds, shortId } from '../terminal/render.ts';

const BAR_CELLS = 20;
const NAMES_SHOWN = 5;
const AGAIN = `${RERUN_VARIABLE}=again runs all rows`;
const KEY = 'If the rows are the same, pass key to say what identifies them';

export function loopText(title: string, notice: LoopNotice): string {
  if (notice.kind === 'progress') return `${plainText(title)} ${barOf(notice)}`;
  // The script puts these into a question or an error.
  const isQuoted = ['choice', 'name-shared', 'name-busy'].includes(notice.kind);
  return plainText(`${isQuoted ? '' : 'polaris: '}${title}: ${textOf(notice)}`);
}

function textOf(notice: Exclude<LoopNotice, { kind: 'progress' }>): string {
  switch (notice.kind) {
    case 'continued': {
      const { done, total, name, ageMs } = notice;
      const rows = total === null ? `up to ${rowsOf(done)}` : `${countOf(done)} of ${countOf(total)} rows`;
      const source = name === null ? 'by an unfinished run' : `under the name "${name}"`;
      const age = ageMs === null ? '' : `, ${renderSeconds(ageMs / 1_000)} ago`;
      return `continuing with ${rows} done ${source}${age}; the function is not called for them. ${AGAIN}`;
    }
    case 'started-over':
      return notice.settings.length > 0
        ? `all rows run. An unfinished run has answers, but with another ${listed(notice.settings)}`
        : `all rows run. An unfinished run had another function, other values of it, or other rows. ${KEY}`;
    case 'other-arguments':
      return `all rows run. The unfinished run ${shortId(notice.run)} of this script had other arguments, and only the same ones continue it`;
    case 'other-rows':
      return `the unfinished run did not have the first row, so that row runs. ${KEY}`;
    case 'unmatched':
      return `this run did not have ${rowsOf(notice.done)} that the unfinished run had done. ${KEY}`;
    case 'choice':
      return `an earlier run has done ${rowsOf(notice.done)}, and ${changeOf(notice.change)}`;
    case 'name-shared':
      return `this script has used the name "${notice.name}" for some of these rows, and the function now reaches other objects or values. Give each call its own name`;
    case 'name-busy':
      return `a call with buffersize still uses the name "${notice.name}". Read all its answers first, or give each call its own name`;
    case 'page':
      return notice.url;
    case 'paused':
      return `job ${notice.job} is paused, and the script waits until it is resumed`;
    case 'interrupted':
      return `Not recorded: ${rowsOf(notice.count)} returned after a stop signal or a failed write. To continue with such rows, exit with an error`;
    case 'unrecorded':
      return `Not recorded: ${notice.cause}. The script gets all answers, but the next run repeats the rows since this error`;
    case 'proof': {
      const { repeated, mixed, job } = notice;
      const proof = `${doneOf(notice)}, ${repeated > 0 ? `up to ${countOf(repeated)} ran again` : 'none ran twice'}`;
      if (mixed.length === 0) return `Verified: ${proof} (job ${job})`;
      return `Mixed: ${proof}, but earlier answers had another ${listed(mixed)} (job ${job})`;
    }
    case 'stopped': {
      const { total, done, failed, isAtMostOnce, job } = notice;
      const left = (total ?? 0) - done - failed;
      const parts = [
        doneOf(notice),
        failed > 0 && `${countOf(failed)} ${isAtMostOnce ? 'uncertain' : 'failed'}`,
        left > 0 && `${countOf(left)} left`,
      ];
      const without = isAtMostOnce && failed > 0 ? ', without the uncertain rows' : '';
      return `Stopped: ${parts.filter(Boolean).join(', ')}. The next run continues${without}; ${AGAIN} (job ${job})`;
    }
  }
}

function changeOf({ kind, names = [] }: Change): string {
  return {
    delivery: 'it had another delivery, so its rows cannot be kept',
    emptied: `what they wrote to ${listed(names)} is gone. Only again writes it once more, and a script that empties its output should return the data instead`,
    mutated: `the function changes ${listed(names)}, which a row that is kept would not do. If those changes matter, only again gives the right result`,
    twins: 'it made several equal calls, which can only be told apart by their order',
    function: 'it had another function',
    values: `other values were bound to the function${names.length === 0 ? '' : ` (${listed(names)})`}`,
    code: 'the code has changed since',
    rows: 'the rows are only partly the same (key can leave out a part that has changed, such as an index)',
    inputs: `${listed(names)} ${names.length === 1 ? 'has' : 'have'} changed since`,
  }[kind];
}

function doneOf({ done, total }: RowCounts): string {
  return total === null ? `${pointsOf(done, {})} done` : `${countOf(done)} of ${pointsOf(total, {})} done`;
}

function rowsOf(count: number): string {
  return `${countOf(count)} ${count === 1 ? 'row' : 'rows'}`;
}

function listed(names: readonly string[]): string {
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '';
  return `${names.slice(0, NAMES_SHOWN).join(', ')}${more}`;
}

function barOf({ done, failed, total, ran, seconds }: Extract<LoopNotice, { kind: 'progress' }>): string {
  const cells = total && '#'.repeat(Math.floor((BAR_CELLS * (done + failed)) / total)).padEnd(BAR_CELLS, '-');
  const parts = [
    total ? `[${cells}] ${countOf(done)}/${countOf(total)}` : countOf(done),
    failed > 0 && `${countOf(failed)} failed`,
    renderSeconds(seconds),
    total && ran && `${renderSeconds(((total - done - failed) * seconds) / ran)} left`,
  ];
  return parts.filter(Boolean).join(', ');
}
