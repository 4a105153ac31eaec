/**
 * The code blocks of a Markdown page, with the marks that examples.test.ts describes.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '../../src/base/assert.ts';

const ROOT = join(import.meta.dirname, '../..');

interface Block {
  readonly language: string;
  readonly marks: Readonly<Record<string, string>>;
  /** Index of the first line within the page. */
  readonly from: number;
  readonly lines: readonly string[];
}

export function blocksOf(page: string): readonly Block[] {
  const lines = readFileSync(join(ROOT, page), 'utf8').split('\n');
  const fences = lines.flatMap((line, at) => (/^ *```/.test(line) ? [at] : []));
  return fences.flatMap((fence, index) => {
    if (index % 2 === 1) return [];
    const [language = '', ...marks] = must(lines[fence], 'a fence').trim().slice(3).split(' ');
    const from = fence + 1;
    return [
      {
        language,
        marks: Object.fromEntries(marks.map((mark) => mark.split('='))),
        from,
        lines: lines.slice(from, fences[index + 1]),
      },
    ];
  });
}

export const isRun = ({ language, marks }: Block): boolean => language === 'sh' && marks['needs'] === undefined;
