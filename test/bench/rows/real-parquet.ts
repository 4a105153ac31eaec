import { fileBesidePool } from '../real-data.ts';

export const benchmark = fileBesidePool({
  title: 'Embedding 50,000 texts (768 floats, 0.1 ms each), Parquet in and out',
  goal: 0.7,
  module: 'work',
  name: 'embed',
  extension: 'parquet',
  flags: ['--chunk', '64', '-o', 'parquet'],
});
