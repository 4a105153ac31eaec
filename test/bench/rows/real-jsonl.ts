import { fileBesidePool } from '../real-data.ts';

export const benchmark = fileBesidePool({
  title: 'The words of 490 MB of JSON lines, `--like-input`',
  goal: 0.65,
  module: 'count',
  name: 'count',
  extension: 'jsonl',
  flags: ['--like-input'],
});
