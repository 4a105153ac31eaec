/**
 * Formats the body that a webhook receives when a job ends or pauses: a JSON report, or a sentence for a chat or mail
 * gateway.
 *
 * Titles and error texts are untrusted. Each format escapes them, so that they cannot mention a channel or create a
 * link.
 */

import { unreachable } from '../../base/assert.ts';
import { abridged } from '../../base/text/cut-text.ts';
import { secondsText } from '../../base/text/duration-text.ts';
import { withoutPasswords } from '../../base/text/passwords.ts';
import { pointsText } from '../../base/text/range-text.ts';
import { earlyEndText } from '../../protocol/api/early-end-text.ts';
import type { JobReport } from '../../state/model/job-type.ts';
import { firstOf } from '../../state/model/range-list.ts';
import type { JobView } from '../../state/model/views.ts';

/** The number of failed ranges that a message lists. It also gives the command that lists all of them. */
const RANGES_SHOWN = 3;
/**
 * The reason for a pause, or the warnings about a result, are cut to this length. Discord refuses messages above 2,000
 * characters, and escaping may double the length.
 */
const REASON_LENGTH_MAX = 500;

export interface NoticeBody {
  readonly contentType: string;
  readonly body: string;
}

export function noticeBody(job: JobView, report: JobReport): NoticeBody {
  const text = noticeText(job, report);
  switch (job.spec.options.onDoneFormat) {
    case 'json':
      return json({ ...report, ...job.annotations, ...(report.state === 'paused' && { reason: reasonOf(job) }), text });
    case 'slack':
      return json({ text: text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;') });
    case 'mattermost':
      return json({ text: withoutMentions(markdown(text)) });
    case 'discord':
      return json({ content: markdown(text), allowed_mentions: { parse: [] } });
    case 'teams':
      return json(teamsCard(markdown(text)));
    case 'text':
      return { contentType: 'text/plain; charset=utf-8', body: text };
    default:
      return unreachable(job.spec.options.onDoneFormat);
  }
}

/** Returns the notice as a sentence, such as `Welcome mail (mail) is done after 1h 2m: all 1,000 points are done.` */
export function noticeText(job: JobView, report: JobReport): string {
  const { state, run, progress, endedEarly, warnings = [] } = report;
  const { id, name } = job.spec;
  const { title } = job.annotations;
  const { total, done, failed, uncertain } = progress;
  const subject = title === null ? `${name} ${id.slice(0, 8)}` : `${title} (${name})`;
  const again = run === 1 ? '' : ` in run ${run}`;
  const counts =
    done === total ? `all ${grouped(total)} points are done` : `${grouped(done)} of ${grouped(total)} points are done`;
  const notes = [
    counts,
    ...(failed > 0 ? [`${grouped(failed)} failed: ${rangesText(job.failures)}`] : []),
    ...(uncertain > 0 ? [`${grouped(uncertain)} of them ran once or not at all`] : []),
    ...(endedEarly === undefined ? [] : [earlyEndText(endedEarly)]),
  ];
  if (state === 'paused') {
    return `${subject} is paused${again}: ${notes.join(', ')}. Reason: ${reasonOf(job)}. See: polaris job show ${id}`;
  }
  const more = failed > 0 ? ` List them with: polaris job failures ${id}` : '';
  const but = abridged(warnings.map((text) => `; but ${text}`).join(''), REASON_LENGTH_MAX);
  return `${subject} ${endText(report)}${again}${durationText(job)}: ${notes.join(', ')}${but}.${more}`;
}

function endText({ state, succeeded }: JobReport): string {
  if (state === 'done') return succeeded ? 'is done' : 'has ended unverified';
  return state === 'cancelled' ? 'was cancelled' : 'has failed';
}

function reasonOf({ reason }: JobView): string {
  return abridged(withoutPasswords(reason ?? '').replace(/\s+/g, ' '), REASON_LENGTH_MAX);
}

function rangesText(failed: JobView['failures']): string {
  const shown = firstOf(failed, RANGES_SHOWN).map(({ start, end }) => pointsText(start, end));
  const more = failed.count - shown.length;
  return more > 0 ? `${shown.join(', ')} and ${grouped(more)} more ranges` : shown.join(', ');
}

/** Returns a phrase such as " after 1h 2m", or '' if the job never started or is running again. */
function durationText({ startedAt, finishedAt }: JobView): string {
  if (startedAt === null || finishedAt === null) return '';
  return ` after ${secondsText((finishedAt - startedAt) / 1_000)}`;
}

/** Adds thousands separators, as in `1,000,000`. */
function grouped(count: number): string {
  return String(count).replace(/\B(?=(?:\d{3})+$)/g, ',');
}

/** Escapes the characters that have a meaning in Markdown. */
function markdown(text: string): string {
  return text.replace(/[\\`*_~|<>[\]#]/g, '\\$&');
}

/** Disables mentions such as `@channel` with a zero-width space, since Mattermost has no escape for them. */
function withoutMentions(text: string): string {
  return text.replaceAll('@', '@\u200b');
}

/** Wraps the text in an Adaptive Card, the format that Teams webhook workflows expect. */
function teamsCard(text: string): object {
  const content = {
    $schema: 'http://adaptivecards.io/schemas/adaptive-card.json',
    type: 'AdaptiveCard',
    version: '1.4',
    body: [{ type: 'TextBlock', text, wrap: true }],
  };
  return { type: 'message', attachments: [{ contentType: 'application/vnd.microsoft.card.adaptive', content }] };
}

function json(value: object): NoticeBody {
  return { contentType: 'application/json', body: JSON.stringify(value) };
}
