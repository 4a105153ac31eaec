/**
 * The faults of releases, each with a seed that shows it. They prove that the generator and the comparison can find
 * such faults.
 */
import type { Mismatch } from './comparison.ts';

interface KnownFault {
  readonly name: string;
  readonly seed: number;
  explains(mismatch: Mismatch): boolean;
}

export const KNOWN_FAULTS: Readonly<Record<string, readonly KnownFault[]>> = {
  df2a3bde: [
    {
      name: 'rows that are emitted after the loop vanish',
      seed: 4508,
      explains: ({ spec, check }) => spec.mistake === 'emit after the loop' && check === 'result',
    },
    {
      name: 'windows drop late rows without a count',
      seed: 1468,
      explains: ({ check }) => check === 'dropped',
    },
    {
      name: 'a wrong restore gives a wrong result after a crash',
      seed: 11,
      explains: ({ spec, crash, check }) => spec.mistake === 'wrong restore' && crash !== null && check === 'result',
    },
    {
      name: 'onComplete gets an empty Master on the next leader',
      seed: 51,
      explains: ({ crash, check }) => crash?.victim === 'leader' && check === 'onComplete',
    },
    {
      name: 'a Master whose collect is an arrow function is ignored',
      seed: 37,
      explains: ({ spec, check }) => spec.mistake === 'arrow function' && check === 'result',
    },
    {
      name: 'a table with a null or without rows fails its point',
      seed: 511,
      explains: ({ spec: { client }, check }) =>
        client.format === 'inferred table' && !client.shufflesColumns && check === 'state',
    },
  ],
};
