/**
 * Job type hash-files: emits path, size and SHA-256 of every file of a manifest, a dataset with the column `path`.
 *
 *     polaris job submit hash-files dataset=manifest
 *
 * Each point is one row of the manifest. Every worker must be able to read the files. Results can be followed while the
 * job runs.
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { Client, type TaskContext } from '../../src/jobtype/client.ts';
import { Master, type Plan, type PlannedJob } from '../../src/jobtype/master.ts';

export interface HashFilesMetadata {
  /** Name of the manifest. */
  readonly dataset: string;
}

export class HashFiles extends Client<HashFilesMetadata> {
  static override readonly metadata = {
    type: 'object',
    description: 'Example: size and SHA-256 of each file of a manifest.',
    examples: [{ dataset: 'manifest' }],
    required: ['dataset'],
    additionalProperties: false,
    properties: { dataset: { type: 'string', description: 'A dataset with the column path.' } },
  };
  /** A file takes a millisecond or more, and a crash repeats only the reading. */
  static override readonly commitEvery = 1_000;

  override async work(task: TaskContext<HashFilesMetadata>): Promise<void> {
    const { hashedBatch } = await import('./hashed.ts');
    for await (const { row } of task.rows()) {
      if (typeof row.path !== 'string') throw new Error('the manifest needs a column "path" with a text in every row');
      const { bytes, sha256 } = await hashFile(row.path, task.signal);
      await task.emit(hashedBatch(row.path, bytes, sha256));
    }
  }
}

export class Manifest extends Master<HashFilesMetadata> {
  override plan({ metadata }: PlannedJob<HashFilesMetadata>): Plan {
    return { input: metadata.dataset };
  }
}

async function hashFile(path: string, signal: AbortSignal): Promise<{ bytes: bigint; sha256: string }> {
  const hash = createHash('sha256');
  let bytes = 0n;
  for await (const chunk of createReadStream(path, { signal })) {
    hash.update(chunk);
    bytes += BigInt(chunk.length);
  }
  return { bytes, sha256: hash.digest('hex') };
}
