/**
 * The code blocks of the manual's page, so that the tests run what a reader types.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '../../src/base/assert.ts';
import { PACKAGE_DIR } from '../../src/base/system/package.ts';
import { blocksOf } from '../docs/blocks.ts';

const PAGE = 'docs/cluster/start.md';

/** Returns the lines of a block after a heading, without prompts. The first block has the index 0. */
export function blockAfter(heading: string, index = 0): readonly string[] {
  const lines = readFileSync(join(PACKAGE_DIR, PAGE), 'utf8').split('\n');
  const at = lines.findIndex((line) => line.endsWith(`# ${heading}`));
  const block = at < 0 ? undefined : blocksOf(PAGE).filter(({ from }) => from > at)[index];
  return must(block, `${PAGE} has a block ${index} after "${heading}"`).lines.map((line) => line.replace(/^\$ /, ''));
}
