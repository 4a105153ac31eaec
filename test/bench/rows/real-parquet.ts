import { fileBesidePool } from '../real-data.ts';

export const benchmark = fileBesidePool({
  title: '50,000 texts in Parquet to 768 float32 each, 0.1 ms each, `--chunk 64 -o parquet`',
  goal: 0.7,
  module: 'work',
  name: 'embed',
  extension: 'parquet',
  flags: ['--chunk', '64', '-o', 'parquet'],
});
