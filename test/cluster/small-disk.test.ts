// @module-tag process
/**
 * A voter on a disk of 16 MiB: a limited stream passes through it, data that stays is refused, and operators are
 * warned.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { mountSmall, unmount } from '../../chaos/disk-faults.ts';
import { KIB, MIB } from '../../src/base/units.ts';
import type { DiskJson } from '../../src/protocol/api/cluster.ts';
import type { OverviewJson } from '../../src/protocol/api/overview.ts';
import { needs } from '../support/needs.ts';
import { freeBytes } from '../support/small-disk.ts';
import { nightly } from '../support/tiers.ts';
import { prepareCluster } from './harness.ts';

const APPEND_BYTES = 512 * KIB;

/** With a record of some 60 KB that does not compress. */
function waitingJob(): object {
  const metadata = { command: ['true', randomBytes(45_000).toString('base64')] };
  return { id: randomUUID(), name: 'exec', start: 0, end: 1, metadata, options: { at: 4e12 } };
}

test(
  'a limited stream takes more than the disk holds, and neither an unlimited one nor jobs fill it',
  nightly(needs('mount')),
  async () => {
    const { cluster } = await prepareCluster([
      { id: 'n1', role: 'voter', slots: 0 },
      { id: 'w1', role: 'worker', slots: 1 },
    ]);
    const disk = cluster.dataDir('n1');
    const append = async (stream: string): Promise<string> => {
      const body = `${randomBytes(APPEND_BYTES / 2).toString('hex')}\n`;
      const answer = await fetch(`${cluster.url('n1')}/v1/streams/${stream}`, { method: 'POST', body });
      return ((await answer.json()) as { code?: string }).code ?? 'ok';
    };
    mountSmall(disk, 16 * KIB);
    try {
      cluster.start();
      await cluster.leader();
      await cluster.until('the stream', async () => {
        return (
          (await cluster.request('n1', 'PATCH', '/v1/streams/limited', { maxBytes: 2 * MIB })).status < 300 || null
        );
      });
      for (let bytes = 0; bytes <= 16 * MIB; bytes += APPEND_BYTES) {
        // A stream takes twice its limit until the leader drops rows.
        const code = await cluster.until('an append', () =>
          append('limited').then((got) => (got === 'STREAM_FULL' ? null : got)),
        );
        expect(code).toBe('ok');
      }

      await cluster.until('a refusal', async () => (await append('unlimited')) === 'BLOB_STORE_FULL' || null);
      expect(freeBytes(disk)).toBeGreaterThan(7 * MIB);
      const { disks } = (await cluster.request('n1', 'GET', '/v1/cluster/disks')).body as { disks: DiskJson[] };
      expect(disks).toMatchObject([{ node: 'n1', totalBytes: 16 * MIB, reserveBytes: 8 * MIB }, { node: 'w1' }]);
      const { findings } = (await cluster.request('n1', 'GET', '/v1/overview')).body as OverviewJson;
      expect(findings).toContainEqual(expect.objectContaining({ code: 'disk-low', node: 'n1' }));
      const metrics = await (await fetch(`${cluster.url('n1')}/metrics`)).text();
      expect(metrics).toContain(`\npolaris_disk_size_bytes ${16 * MIB}\n`);
      expect(Number(/^polaris_disk_room_bytes (\d+)$/m.exec(metrics)?.[1])).toBeLessThan(MIB);

      const submit = (job: object) => cluster.request('n1', 'POST', '/v1/jobs', job);
      const first = waitingJob();
      expect((await submit(first)).status).toBe(201);
      let answer = await submit(waitingJob());
      while (answer.status === 201) answer = await submit(waitingJob());
      expect(answer.body).toMatchObject({
        code: 'BLOB_STORE_FULL',
        detail: expect.stringContaining('no room for more jobs'),
      });
      expect((await submit(first)).status).toBe(200);
    } finally {
      await cluster.stop();
      unmount(disk);
    }
  },
);
