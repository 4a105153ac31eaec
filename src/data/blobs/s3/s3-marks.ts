/**
 * S3Marks: the mark of a cluster as an object in a bucket.
 */
import type { ClusterId } from '../../../base/types.ts';
import { type ClusterMarks, isMarkName, MARK_FOLDER, markName } from '../store/cluster-marks.ts';
import type { S3Bucket } from './s3-bucket.ts';

export class S3Marks implements ClusterMarks {
  readonly place: string;
  readonly #bucket: S3Bucket;
  readonly #prefix: string;

  /** @param prefix empty, or ends in a slash. */
  constructor(bucket: S3Bucket, prefix: string) {
    this.place = `s3://${bucket.name}/${prefix}`;
    this.#bucket = bucket;
    this.#prefix = prefix;
  }

  pathOf(cluster: ClusterId): string {
    return this.place + markName(cluster);
  }

  async list(): Promise<ClusterId[]> {
    const folder = `${this.#prefix}${MARK_FOLDER}/`;
    const clusters: ClusterId[] = [];
    for await (const key of this.#bucket.list(folder)) clusters.push(key.slice(folder.length));
    return clusters.filter(isMarkName);
  }

  async add(cluster: ClusterId): Promise<void> {
    await this.#bucket.put(this.#prefix + markName(cluster), new Uint8Array());
  }

  async remove(cluster: ClusterId): Promise<void> {
    await this.#bucket.remove(this.#prefix + markName(cluster));
  }
}
