/**
 * polaris events: what happens in the cluster, one line per event, until Ctrl-C.
 */

import { PolarisError } from '../../base/errors.ts';
import { rangeText } from '../../base/range-text.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import { type LiveEvent, TOPICS, type Topic } from '../../protocol/api/events.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import {
  type CliArguments,
  type CliCommand,
  clientOf,
  outputOption,
  settingOptions,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { EXIT_INTERRUPTED } from '../terminal/job-exit.ts';
import { percentOf, renderRate, renderSeconds } from '../terminal/render.ts';

export const events: CliCommand = {
  command: 'events',
  describe: 'Show what happens in the cluster, until Ctrl-C',
  build: (parser) =>
    parser
      .options({
        job: { type: 'string', requiresArg: true, describe: 'Only events of this job' },
        topic: {
          type: 'string',
          requiresArg: true,
          describe: `Only these topics, separated by commas: ${TOPICS.join(',')}`,
        },
        since: { type: 'string', requiresArg: true, describe: 'Also show past events after this log index' },
        ...outputOption(),
        ...settingOptions(CLIENT_KEYS),
      })
      .example('$0 events --topic workers,cluster', 'workers that come and go, members and leaders'),
  async run(io, args) {
    const filter = { job: textOf(args, 'job') ?? undefined, topics: topicsOf(args), since: sinceOf(args) };
    const client = await clientOf(io, args);
    const { signal, release } = io.interruptible();
    try {
      for await (const event of client.events({ ...filter, signal })) {
        if (wantsJson(args)) io.stdout.write(`${JSON.stringify(event)}\n`);
        else if (event.event !== 'connected') io.stdout.write(`${plainText(lineOf(event))}\n`);
      }
    } catch (thrown) {
      if (!signal.aborted) throw thrown;
    } finally {
      release();
    }
    return EXIT_INTERRUPTED;
  },
};

/** @throws PolarisError USAGE */
function topicsOf(args: CliArguments): readonly Topic[] | undefined {
  return textOf(args, 'topic')
    ?.split(',')
    .map((text) => {
      const topic = TOPICS.find((one) => one === text);
      if (topic !== undefined) return topic;
      throw new PolarisError('USAGE', `--topic must be some of ${TOPICS.join(',')}, not "${text}"`);
    });
}

/** @throws PolarisError USAGE */
function sinceOf(args: CliArguments): number | undefined {
  const text = textOf(args, 'since');
  if (text === null) return undefined;
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new PolarisError('USAGE', `--since must be an index of the log, as "index" in -o json, not "${text}"`);
}

/** The time, the event, and what it is about as `name=value`. */
function lineOf(event: Exclude<LiveEvent, { readonly event: 'connected' }>): string {
  if (event.event === 'gap') return `events of the log entries ${event.from} to ${event.to} are missing`;
  if (event.event === 'job-progress') {
    const { at, job, name, progress } = event;
    const speed = `${renderRate({ progress, finishedAt: null })} eta ${renderSeconds(progress.etaSeconds)}`;
    return `${at} job-progress job=${job} name=${name} ${percentOf(event)} ${speed}`;
  }
  const { event: name, at, index: _, ...fields } = event;
  const about = Object.entries(fields).flatMap(([field, value]) => {
    if (value === null) return [];
    if (field === 'range' && 'range' in event) return [`range=${rangeText(event.range.start, event.range.end)}`];
    return [`${field}=${typeof value === 'object' ? JSON.stringify(value) : value}`];
  });
  return [at, name, ...about].join(' ');
}
