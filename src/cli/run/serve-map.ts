/**
 * `polaris run --node-of-map`: serves a MapNode to the Python script that has started this process.
 *
 * Requests arrive on stdin and responses leave on stdout, with one line of JSON each (polarisd/_map/child.py).
 *
 * Invariant: the node stops when stdin ends, so it does not outlive a script that was killed.
 */

import { createInterface } from 'node:readline';
import { PolarisError } from '../../base/errors.ts';
import { MapNode } from '../../run/map-node.ts';
import { settingsOf } from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';
import { hostOf } from './cli-host.ts';

/** Returns the exit code. */
export async function serveMap(io: CliIo): Promise<number> {
  const { signal, release } = io.interruptible('any-stop');
  const node = new MapNode(hostOf(io), signal, (slots) => settingsOf(io, { slots }));
  try {
    for await (const line of createInterface({ input: process.stdin, signal })) {
      const answer = await node.answer(JSON.parse(line)).then(
        (value = null) => ({ value }),
        (thrown: unknown) => {
          if (!(thrown instanceof PolarisError)) throw thrown;
          return { code: thrown.code, detail: thrown.detail };
        },
      );
      io.stdout.write(`${JSON.stringify(answer)}\n`);
    }
  } finally {
    await node.close();
    process.stdin.destroy();
    release();
  }
  return 0;
}
