/**
 * The words for the notices of a script's loops. The script prints them, so they are the same in Python and TypeScript.
 */
import { unreachable } from '../../base/assert.ts';
import { RERUN_VARIABLE } from '../../client/loop/protocol.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import type { LoopNotice } from '../../run/loop/loop-notices.ts';
import { renderSeconds } from '../terminal/render.ts';
import { proofLine, stoppedText } from './proof.ts';

const BAR_CELLS = 20;
const NAMES_SHOWN = 5;
const AGAIN = `${RERUN_VARIABLE}=again runs all rows`;

export function loopText(notice: LoopNotice): string {
  const title = plainText(notice.title);
  if (notice.kind === 'progress') return `${title} ${barOf(notice.job, notice.seconds)}`;
  // The script puts these two into a question or an error.
  return notice.kind === 'choice' || notice.kind === 'name-shared'
    ? `${title}: ${textOf(notice)}`
    : `polaris: ${title}: ${textOf(notice)}`;
}

function textOf(notice: Exclude<LoopNotice, { kind: 'progress' }>): string {
  switch (notice.kind) {
    case 'continued': {
      const { done, total } = notice.job.progress;
      const source = notice.name === null ? 'by an unfinished run' : `under the name "${plainText(notice.name)}"`;
      return `continuing with ${countOf(done)} of ${countOf(total)} rows done ${source}; the function is not called for them. ${AGAIN}`;
    }
    case 'started-over':
      return `all rows run. An unfinished run has done ${doneOf(notice.job)}, but for other rows or other values of the function. If the rows are the same, pass key to say what identifies them`;
    case 'choice':
      return `an earlier run has done ${doneOf(notice.job)}, and ${changeOf(notice)}`;
    case 'name-shared':
      return `this script has used the name "${plainText(notice.name)}" for some of these rows, and the function now reaches other objects or values. Give each call its own name`;
    case 'page':
      return notice.url;
    case 'waiting':
      return `job ${notice.job.id} is paused, and the script waits until it is resumed`;
    case 'proof':
      return proofLine(notice.job, notice.verified);
    case 'stopped': {
      const uncertain = notice.job.progress.uncertain > 0 ? ', without the uncertain rows' : '';
      return `${stoppedText(notice.job, [], 0)}. The next run continues${uncertain}; ${AGAIN} (job ${notice.job.id})`;
    }
    default:
      return unreachable(notice);
  }
}

function changeOf({ change: { kind, names = [] }, variables }: Extract<LoopNotice, { kind: 'choice' }>): string {
  const reads = variables.length === 0 ? '' : ` (${listed(variables)})`;
  if (kind === 'delivery') return 'it had another delivery, so its rows cannot be kept';
  if (kind === 'opened-files') return `${listed(names)} ${names.length === 1 ? 'has' : 'have'} changed since`;
  if (kind === 'emptied-files') {
    return `what they wrote to ${listed(names)} is gone. Only again writes it once more, and a script that empties its output should return the data instead`;
  }
  if (kind === 'code')
    return variables.length === 0
      ? 'the code has changed since'
      : `${listed(variables)} ${variables.length === 1 ? 'has' : 'have'} changed since`;
  if (kind === 'objects' && names.length > 0) {
    return `the function changes ${listed(names)}, which a row that is kept would not do. If those changes matter, only again gives the right result`;
  }
  if (kind === 'objects') return 'it made several equal calls, which can only be told apart by their order';
  if (names.includes('rows')) return 'the rows are only partly the same';
  return names.includes('function') ? 'it had another function' : `other values were bound to the function${reads}`;
}

function doneOf({ progress, named }: JobJson): string {
  const done = progress.done + (named?.absentRows ?? 0);
  return `${countOf(done)} ${done === 1 ? 'row' : 'rows'}`;
}

function listed(names: readonly string[]): string {
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '';
  return plainText(`${names.slice(0, NAMES_SHOWN).join(', ')}${more}`);
}

function barOf({ progress: { done, failed, total, etaSeconds } }: JobJson, seconds: number): string {
  const cells = '#'.repeat(Math.floor((BAR_CELLS * (done + failed)) / total)).padEnd(BAR_CELLS, '-');
  const parts = [
    `[${cells}] ${countOf(done)}/${countOf(total)}`,
    failed > 0 && `${countOf(failed)} failed`,
    renderSeconds(seconds),
    etaSeconds && `${renderSeconds(etaSeconds)} left`,
  ];
  return parts.filter(Boolean).join(', ');
}
