/**
 * The job options of a new job. An empty field is the default of the cluster.
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { DELIVERIES } from '../../state/model/job-types.ts';
import { bound, boundTo, Field, type PartProps, rowsFor } from './field.tsx';
import { OPTION_DEFAULTS, OPTION_NAMES } from './job-form.ts';

type OptionName = (typeof OPTION_NAMES)[number];

const OPTIONS: { readonly [name in OptionName]: readonly [label: string, hint: string, empty: string] } = {
  parallel: ['Points at a time', 'Programs, calls or batches in progress in the whole job: -j.', 'as the slots allow'],
  pointsPerSecond: ['Points per second', 'On all workers together.', 'no limit'],
  maxConcurrency: ['Tasks at a time', 'On all workers together.', 'no limit'],
  taskSize: ['Points of a task', 'What a slot takes at once.', 'about 5 s of work'],
  maxAttempts: ['Attempts at a point', 'Before it counts as failed.', String(OPTION_DEFAULTS.maxAttempts)],
  taskTimeoutMs: ['Time limit of an attempt', 'In milliseconds.', 'none'],
  tolerate: ['Tolerated failures', 'Points, or 5%. With more, the job pauses.', String(OPTION_DEFAULTS.tolerate)],
  pauseAfter: ['Pause after', 'Points, or 1%: a trial with real effects.', 'no pause'],
  delivery: ['Delivery', 'What happens to the points that a lost worker had begun.', 'that of the job type'],
};

export function OptionFields(part: PartProps): JSX.Element {
  const { form, onChange, problemIn } = part;
  const { options, otherOptions } = form;
  const [first, ...others] = OPTION_NAMES;
  const [wasFilled] = useState(otherOptions !== '' || others.some((name) => (options[name] ?? '') !== ''));
  const field = (name: OptionName): JSX.Element => {
    const [label, hint, empty] = OPTIONS[name];
    const typed = bound(options[name] ?? '', (text) => onChange({ options: { ...options, [name]: text } }));
    return (
      <Field key={name} label={label} hint={hint}>
        {(control) =>
          name === 'delivery' ? (
            <select {...control} {...typed}>
              <option value="">{empty}</option>
              {DELIVERIES.map((delivery) => (
                <option key={delivery}>{delivery}</option>
              ))}
            </select>
          ) : (
            <input {...control} placeholder={empty} {...typed} />
          )
        }
      </Field>
    );
  };
  return (
    <>
      {field(first)}
      <details open={wasFilled}>
        <summary>Speed, attempts and delivery</summary>
        {others.map(field)}
        <Field label="Other options" hint='As JSON, such as {"priority": 10}.' problem={problemIn('otherOptions')}>
          {(control) => (
            <textarea
              {...control}
              rows={rowsFor(otherOptions, 2)}
              spellcheck={false}
              {...boundTo('otherOptions', part)}
            />
          )}
        </Field>
      </details>
    </>
  );
}
