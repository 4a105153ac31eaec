/**
 * The mark of a cluster as an object in a bucket.
 */
import { arrayOf } from '../../arrow/sources.ts';
import { type ClusterMarks, isMarkName, MARK_FOLDER, markName } from '../store/cluster-marks.ts';
import type { S3Bucket } from './s3-bucket.ts';

/** @param prefix empty, or ends in a slash. */
export function s3Marks(bucket: S3Bucket, prefix: string): ClusterMarks {
  const place = `s3://${bucket.name}/${prefix}`;
  const folder = `${prefix}${MARK_FOLDER}/`;
  return {
    place,
    pathOf: (cluster) => place + markName(cluster),
    list: async () => (await arrayOf(bucket.list(folder))).map((key) => key.slice(folder.length)).filter(isMarkName),
    add: async (cluster) => bucket.put(prefix + markName(cluster), new Uint8Array()),
    remove: async (cluster) => bucket.remove(prefix + markName(cluster)),
  };
}
