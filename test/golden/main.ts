/**
 * npx tsx test/golden/main.ts: writes the files of the current protocol version. Only for a version that is not
 * released yet: the files of a released version never change, because every later build must read them.
 */

import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { makeBackup, makeDataDir, makeFrames, replay, viewOf } from './make.ts';
import { openGolden } from './open.ts';
import { RELEASED_DIGESTS } from './released.ts';

if (RELEASED_DIGESTS.has(PROTOCOL)) {
  throw new Error(`version ${PROTOCOL} is released: set PROTOCOL in src/base/protocol.ts to ${PROTOCOL + 1} first`);
}

const dir = join(import.meta.dirname, `v${PROTOCOL}`);
const json = (value: unknown) => `${JSON.stringify(value, null, 2)}\n`;
mkdirSync(dir, { recursive: true });
writeFileSync(join(dir, 'frames.json'), json(makeFrames(PROTOCOL)));
writeFileSync(join(dir, 'data.json'), json(await makeDataDir(PROTOCOL)));
const contents = await openGolden(dir);
const { table, roster } = replay(contents, Number.MAX_SAFE_INTEGER);
writeFileSync(join(dir, 'table.json'), json(viewOf(table, roster.members())));
writeFileSync(join(dir, 'backup.json'), json(makeBackup(contents)));
execFileSync('npx', ['biome', 'format', '--write', dir]);
process.stdout.write(`written: ${dir}\n`);
