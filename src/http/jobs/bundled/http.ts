/**
 * The rules of `http`.
 */
import { PolarisError } from '../../../base/errors.ts';
import { arrowFileOf } from '../../../data/blobs/stored-table.ts';
import { checkKeysDiffer } from '../../../protocol/api/http-keys.ts';
import type { Rules } from './rules.ts';

export const HTTP: Rules = {
  provesFields: true,
  readsExactRows: true,

  // A budget in a unit that no request spends would never be reached.
  checkFields({ spec, metadata }) {
    const spent = ['requests', ...Object.keys(metadata['spend'] ?? {})];
    const unit = Object.keys(spec.options.budget ?? {}).find((one) => !spent.includes(one));
    if (unit === undefined) return;
    const advice = `spend.${unit} must say where an answer tells that amount`;
    throw new PolarisError(
      'BAD_OPTION',
      `the budget has ${unit}, but the job spends only ${spent.join(', ')}; ${advice}`,
    );
  },

  async checkColumns({ data }, { metadata }, { input, stream, start, end }) {
    if (stream !== undefined || end - start > Number(metadata['chunk'] ?? 1)) checkKeysDiffer(metadata);
    // In a longer text, a name in braces may belong to GraphQL or to a template of the service.
    const allowed = [metadata['allowBraces']].flat();
    const names = textsOf([metadata['body'], metadata['headers'], metadata['result']])
      .filter((text) => !allowed.includes(text))
      .flatMap((text) => NAME_IN_BRACES.exec(text)?.[1] ?? []);
    if (names.length === 0 || input === null || data === undefined) return;
    const { schema } = await arrowFileOf(await data.blobStore.open(input.hash));
    const column = names.find((name) => schema.fields.some((field) => field.name === name));
    if (column === undefined) return;
    const advice = `write {row.${column}} for the column, or list it in "allowBraces" for the text itself`;
    throw new PolarisError('BAD_METADATA', `{${column}} is not a placeholder: ${advice}`);
  },
};

const NAME_IN_BRACES = /^\{(?!(?:point|start|end|job|rows)\})([^{}.]+)\}$/;

function textsOf(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(textsOf) : [];
}
