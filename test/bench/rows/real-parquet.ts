import { fileBesidePool } from '../real-data.ts';

export const benchmark = fileBesidePool({
  title: 'Embedding 50,000 texts from Parquet to Parquet (768 floats and 0.1 ms per text)',
  goal: 0.65,
  module: 'work',
  name: 'embed',
  extension: 'parquet',
  flags: ['--chunk', '64', '-o', 'parquet'],
});
