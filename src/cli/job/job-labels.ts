/**
 * Title and labels of jobs: the options `--title` and `--label`, and polaris job label ID key=value… key-…
 */
import type { Options } from 'yargs';
import { PolarisError } from '../../base/errors.ts';
import type { JobChanges, JobRequest } from '../../client/polaris-client.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { type Labels, repetitionComplaint } from '../../state/model/annotations.ts';
import {
  type CliArguments,
  type CliCommand,
  clientOf,
  JOB_ID,
  outputOption,
  positionalOf,
  settingOptions,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { renderJson, renderLabels } from '../terminal/render.ts';

export const LABEL_OPTIONS: { readonly [name: string]: Options } = {
  title: { type: 'string', requiresArg: true, describe: 'What the job is for, in a few words' },
  label: { type: 'string', array: true, nargs: 1, describe: 'Label key=value to find the job by; repeatable' },
};

/** `--title` and `--label` of a submit. @throws PolarisError USAGE */
export function namingOf(args: CliArguments): Pick<JobRequest, 'title' | 'labels'> {
  const title = textOf(args, 'title');
  const labels = labelsOf(args, 'label');
  return { ...(title === null ? {} : { title }), ...(labels === null ? {} : { labels }) };
}

/** Null without any. @throws PolarisError USAGE */
export function labelsOf(args: CliArguments, name: string): Labels | null {
  const words = wordsOf(args, name);
  return words.length === 0 ? null : byKey(words.map((word) => labelIn(word, `--${name}`)));
}

export const jobLabel: CliCommand = {
  command: 'label <id> [change..]',
  describe: 'Change title and labels of a job, also of a finished one',
  build: (parser) =>
    parser
      .positional('id', JOB_ID)
      .positional('change', { type: 'string', array: true, describe: 'key=value, or key- to remove a label' })
      .options({
        title: { type: 'string', requiresArg: true, describe: 'New title; an empty one removes it' },
        ...outputOption(),
        ...settingOptions(CLIENT_KEYS),
      })
      .example('$0 job label 3f team=growth draft-', 'set one label and remove another')
      .example('$0 job label 3f --title "Emails in lower case"', 'a title instead of the job type'),
  async run(io, args) {
    const title = textOf(args, 'title');
    const words = wordsOf(args, 'change');
    if (title === null && words.length === 0) {
      throw new PolarisError('USAGE', 'nothing to change; give key=value, key- or --title');
    }
    const changes: JobChanges = {
      ...(title === null ? {} : { title: title === '' ? null : title }),
      ...(words.length === 0 ? {} : { labels: byKey(words.map(changeIn)) }),
    };
    const client = await clientOf(io, args);
    const job = await client.label(positionalOf(args, 'id'), changes);
    const shown = [job.title, renderLabels(job.labels)].filter((part) => part !== null && part !== '');
    io.stdout.write(wantsJson(args) ? renderJson(job) : `${plainText([job.id, ...shown].join(' '))}\n`);
    return 0;
  },
};

function changeIn(word: string): readonly [string, string | null] {
  if (word.includes('=') || !word.endsWith('-')) return labelIn(word, 'change');
  return [word.slice(0, -1), null];
}

/** The value is always text. The server checks both parts. */
function labelIn(word: string, what: string): readonly [string, string] {
  const equals = word.indexOf('=');
  if (equals < 1) throw new PolarisError('USAGE', `${what} must look like key=value, not "${word}"`);
  return [word.slice(0, equals), word.slice(equals + 1)];
}

/** @throws PolarisError USAGE */
function byKey<T>(entries: readonly (readonly [string, T])[]): { readonly [key: string]: T } {
  const repetition = repetitionComplaint(entries);
  if (repetition !== null) throw new PolarisError('USAGE', repetition);
  return Object.fromEntries(entries);
}

function wordsOf(args: CliArguments, name: string): readonly string[] {
  const given = args[name];
  return Array.isArray(given) ? given.map(String) : [];
}
