/**
 * The metadata of a new job: a field for each property of its schema, or all of it as JSON.
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { bound, type ControlProps, Field, type PartProps, rowsFor } from './field.tsx';
import { withMetadata } from './job-form.ts';
import { isObject, itemChoices, jsonIn, plainText, type SchemaField, takesList } from './schema-fields.ts';
import { fieldsWithDefaults, readForm } from './submission.ts';

export function MetadataFields(part: PartProps): JSX.Element {
  const { form, onChange, problemIn } = part;
  // A field must not move while it is being filled in.
  const [filled] = useState(() => Object.keys(form.texts));
  const fields = fieldsWithDefaults(form);
  const hasCommon = fields.some(({ isCommon }) => isCommon);
  const isFirst = ({ name, isCommon }: SchemaField): boolean => isCommon || !hasCommon || filled.includes(name);
  const others = fields.filter((field) => !isFirst(field));
  const show = (field: SchemaField): JSX.Element => <OneField key={field.name} field={field} {...part} />;
  if (form.json !== null) {
    const { json } = form;
    return (
      <>
        <Field label="Metadata" hint="A JSON object for the job type." problem={problemIn('json')}>
          {(control) => (
            <textarea
              {...control}
              rows={rowsFor(json, 4)}
              spellcheck={false}
              placeholder="{}"
              {...bound(json, (text) => onChange({ json: text }))}
            />
          )}
        </Field>
        {fields.length === 0 ? null : <Switch {...part} />}
      </>
    );
  }
  return (
    <>
      {fields.filter(isFirst).map(show)}
      {others.length === 0 ? (
        <Switch {...part} />
      ) : (
        <details>
          <summary>More fields of {form.type.name}</summary>
          {others.map(show)}
          <Switch {...part} />
        </details>
      )}
    </>
  );
}

/** Toggles between the fields and JSON. It is disabled if typed text would be lost. */
function Switch({ form, onChange }: PartProps): JSX.Element {
  if (form.json !== null) {
    const parsed = jsonIn(form.json.trim() || '{}');
    const metadata = 'value' in parsed && isObject(parsed.value) ? parsed.value : null;
    return (
      <button
        type="button"
        class="link"
        disabled={metadata === null}
        onClick={() => onChange(withMetadata(form, metadata ?? {}))}
      >
        Edit in fields
      </button>
    );
  }
  const { request, problems } = readForm(form);
  const isLossy = Object.entries(form.texts).some(
    ([name, text]) => text.trim() !== '' && problems.has(`metadata.${name}`),
  );
  return (
    <button
      type="button"
      class="link"
      disabled={isLossy}
      onClick={() => onChange({ json: JSON.stringify(request.metadata, null, 2) })}
    >
      Edit as JSON
    </button>
  );
}

function OneField({
  field,
  form: { texts },
  onChange,
  problemIn,
}: PartProps & { readonly field: SchemaField }): JSX.Element {
  const { name, description, isRequired, placeholder } = field;
  const text = Object.hasOwn(texts, name) ? (texts[name] ?? '') : '';
  const typed = bound(text, (changed) => onChange({ texts: { ...texts, [name]: changed } }));
  const input = (control: ControlProps): JSX.Element => {
    if (field.control === 'choice') {
      return (
        <select {...control} {...typed}>
          <option value="">{placeholder || (isRequired ? 'choose' : 'not set')}</option>
          {field.choices.map(plainText).map((choice) => (
            <option key={choice} value={choice}>
              {choice}
            </option>
          ))}
        </select>
      );
    }
    const plain = { ...control, ...typed, placeholder, spellcheck: false, autocapitalize: 'off' } as const;
    if (field.control === 'line' || field.control === 'number') return <input {...plain} />;
    return <textarea rows={rowsFor(text, field.control === 'text' ? 3 : 2)} {...plain} />;
  };
  const sentence = description.replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase()).replace(/[^.]$/, '$&.');
  return (
    <Field
      label={name}
      hint={`${sentence} ${spellingOf(field)}`.trim()}
      isRequired={isRequired}
      problem={problemIn(`metadata.${name}`)}
    >
      {input}
    </Field>
  );
}

/** Returns a hint on how to write the field's value. */
function spellingOf(field: SchemaField): string {
  const items = itemChoices(field).map(plainText).join(', ');
  const named = field.choices.length === 0 ? '' : ` Or one of: ${field.choices.map(plainText).join(', ')}.`;
  switch (field.control) {
    case 'line':
    case 'text':
      return takesList(field) ? 'A list is written as ["a", "b"].' : '';
    case 'list':
      return `One per line${items === '' ? '' : `, of: ${items}`}.${named}`;
    case 'map':
      return `One name=value per line${items === '' ? '' : `, with values of: ${items}`}.${named}`;
    case 'json':
      return 'As JSON.';
    case 'number':
      return named.trim();
    case 'choice':
    case 'any':
      return '';
  }
}
