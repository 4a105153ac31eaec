/**
 * S3Bucket: the objects of one bucket, by key.
 *
 * Avoids features that a compatible server may lack: conditional writes, multi-object deletes, and checksums other than
 * the SHA-256 that signs each body.
 */
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  type ListObjectsV2Request,
  ListObjectVersionsCommand,
  PutObjectCommand,
  UploadPartCommand,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3';
import { assert } from '../../../base/assert.ts';
import { errorText, PolarisError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logging/logger.ts';
import { GIB } from '../../../base/units.ts';
import { rangeOf } from './chunks.ts';
import { S3Connection, type S3ConnectionOptions } from './s3-connection.ts';
import { S3Content } from './s3-http.ts';
import { type S3Failure, statusOf } from './s3-retries.ts';

export interface S3Settings extends S3ConnectionOptions {
  readonly bucket: string;
  readonly log?: Logger;
  /** Overrides COPY_BYTES_MAX in tests. */
  readonly copyBytesMax?: number;
}

interface S3Object {
  readonly bytes: number;
  /** Differs after each write. */
  readonly identity: string;
}

/** S3 copies at most 5 GiB per request. */
const COPY_BYTES_MAX = 5 * GIB;
const BUCKET = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/;
/**
 * While versioning is suspended, each write and delete replaces the version with this id. Removing a delete marker with
 * this id could therefore remove a later write.
 */
const NULL_VERSION = 'null';

export class S3Bucket {
  readonly name: string;
  readonly #connection: S3Connection;
  readonly #settings: S3Settings;
  #keepsVersions = false;

  private constructor(connection: S3Connection, settings: S3Settings) {
    this.name = settings.bucket;
    this.#connection = connection;
    this.#settings = settings;
  }

  /** Sends no request to the bucket. @throws PolarisError BAD_REQUEST. */
  static async open(settings: S3Settings): Promise<S3Bucket> {
    if (!BUCKET.test(settings.bucket))
      throw new PolarisError('BAD_REQUEST', `${JSON.stringify(settings.bucket)} is not a valid S3 bucket name`);
    return new S3Bucket(await S3Connection.open(settings), settings);
  }

  /** All keys with this prefix, in order. Directory buckets cannot work, since they have no order and no `StartAfter`. */
  async *list(prefix: string): AsyncGenerator<string> {
    for (let after: Pick<ListObjectsV2Request, 'StartAfter' | 'ContinuationToken'> | null = {}; after !== null; ) {
      const command: ListObjectsV2Command = new ListObjectsV2Command({ Bucket: this.name, Prefix: prefix, ...after });
      const { Contents = [], IsTruncated = false, NextContinuationToken } = await this.#connection.send(command);
      const keys = Contents.map(({ Key }) => required(Key, 'the key of an object'));
      yield* keys;
      const last = keys.at(-1);
      if (!IsTruncated) after = null;
      else if (last !== undefined) after = { StartAfter: last };
      // A page may be empty, for example after many deletes.
      else after = { ContinuationToken: required(NextContinuationToken, 'the next page of a listing') };
    }
  }

  async put(key: string, body: Uint8Array): Promise<void> {
    await this.#connection.send(new PutObjectCommand({ Bucket: this.name, Key: key, Body: body }));
  }

  /** Null when there is no such object. */
  async head(key: string): Promise<S3Object | null> {
    const found = await this.#connection.find(new HeadObjectCommand({ Bucket: this.name, Key: key }));
    if (found === null) return null;
    return { bytes: found.ContentLength ?? 0, identity: `${found.ETag} of ${found.LastModified?.toISOString()}` };
  }

  /** Bytes `[start, end)`, or fewer if the object is shorter. Null when there is no such object. */
  async read(key: string, start: number, end: number): Promise<readonly Uint8Array[] | null> {
    const command = new GetObjectCommand({ Bucket: this.name, Key: key, Range: `bytes=${start}-${end - 1}` });
    try {
      const found = await this.#connection.find(command);
      if (found === null) return null;
      assert(found.Body instanceof S3Content, 'every response comes from S3Http');
      const { chunks } = found.Body;
      // Status 200 comes with the whole object.
      return found.$metadata.httpStatusCode === 206 ? chunks : [rangeOf(chunks, start, end)];
    } catch (thrown) {
      if (thrown instanceof PolarisError && statusOf(thrown.cause as S3Failure) === 416) return [];
      throw thrown;
    }
  }

  /** Copies an object of this size within S3, replacing the target. False when the source does not exist. */
  async copy(source: string, target: string, bytes: number): Promise<boolean> {
    const from = `${this.name}/${source}`;
    const { copyBytesMax = COPY_BYTES_MAX } = this.#settings;
    if (bytes > copyBytesMax) return this.#copyInParts(from, target, bytes, copyBytesMax);
    const command = new CopyObjectCommand({ Bucket: this.name, Key: target, CopySource: from });
    return (await this.#connection.find(command)) !== null;
  }

  /** Removes the object, including its old versions in a versioned bucket. Does nothing if it does not exist. */
  async remove(key: string): Promise<void> {
    const removed = await this.#connection.find(new DeleteObjectCommand({ Bucket: this.name, Key: key }));
    if (removed?.DeleteMarker !== true || this.#keepsVersions) return;
    try {
      await this.#purge(key);
    } catch (thrown) {
      this.#keepsVersions = true;
      const fields = { bucket: this.name, reason: errorText(thrown) };
      this.#settings.log?.warn(fields, 'the bucket keeps old versions: a lifecycle rule must delete noncurrent ones');
    }
  }

  async createUpload(key: string): Promise<string> {
    const created = await this.#connection.send(new CreateMultipartUploadCommand({ Bucket: this.name, Key: key }));
    return required(created.UploadId, 'the id of an upload');
  }

  /** @returns the ETag of the part. */
  async putPart(key: string, upload: string, part: number, body: Uint8Array): Promise<string> {
    const input = { Bucket: this.name, Key: key, UploadId: upload, PartNumber: part, Body: body };
    return required((await this.#connection.send(new UploadPartCommand(input))).ETag, 'the ETag of a part');
  }

  /** Makes an object of the parts, which together have this size. */
  async joinParts(key: string, upload: string, etags: readonly string[], bytes: number): Promise<void> {
    const parts = etags.map((etag, at) => ({ PartNumber: at + 1, ETag: etag }));
    const input = { Bucket: this.name, Key: key, UploadId: upload, MultipartUpload: { Parts: parts } };
    const joined = await this.#connection.find(new CompleteMultipartUploadCommand(input));
    // The upload is gone: an earlier attempt may have completed it, and its response was lost.
    if (joined === null && (await this.head(key))?.bytes !== bytes)
      throw new PolarisError('BLOB_STORE_FAILED', 'S3 lost a multipart upload before it was complete');
  }

  async abortUpload(key: string, upload: string): Promise<void> {
    await this.#connection.find(new AbortMultipartUploadCommand({ Bucket: this.name, Key: key, UploadId: upload }));
  }

  async #copyInParts(from: string, target: string, bytes: number, partBytes: number): Promise<boolean> {
    const upload = await this.createUpload(target);
    const copyPart = async (_: unknown, at: number): Promise<string | null> => {
      const start = at * partBytes;
      const range = `bytes=${start}-${Math.min(bytes, start + partBytes) - 1}`;
      const part = { UploadId: upload, PartNumber: at + 1, CopySource: from, CopySourceRange: range };
      const command = new UploadPartCopyCommand({ Bucket: this.name, Key: target, ...part });
      const copied = await this.#connection.find(command);
      return copied === null ? null : required(copied.CopyPartResult?.ETag, 'the ETag of a part');
    };
    try {
      const copied = await Promise.all(Array.from({ length: Math.ceil(bytes / partBytes) }, copyPart));
      if (copied.every((etag) => etag !== null)) {
        await this.joinParts(target, upload, copied, bytes);
        return true;
      }
    } catch (thrown) {
      await this.abortUpload(target, upload).catch(() => {});
      throw thrown;
    }
    await this.abortUpload(target, upload);
    return false;
  }

  /**
   * Removes the versions of a deleted object, and last the marker that hides them, so that none becomes visible again.
   * Concurrent writes are safe: each has a version of its own, which is the latest one.
   */
  async #purge(key: string): Promise<void> {
    const page = await this.#connection.send(new ListObjectVersionsCommand({ Bucket: this.name, Prefix: key }));
    const markers = page.DeleteMarkers ?? [];
    for (const { Key, VersionId = NULL_VERSION, IsLatest } of [...(page.Versions ?? []), ...markers])
      if (Key === key && IsLatest === false) await this.#removeVersion(key, VersionId);
    // The versions of this key come before those of longer keys.
    if (page.IsTruncated === true && page.NextKeyMarker === key) return this.#purge(key);
    const hiding = markers.find(({ Key, IsLatest }) => Key === key && IsLatest === true)?.VersionId;
    if (hiding !== undefined && hiding !== NULL_VERSION) await this.#removeVersion(key, hiding);
  }

  async #removeVersion(key: string, version: string): Promise<void> {
    await this.#connection.find(new DeleteObjectCommand({ Bucket: this.name, Key: key, VersionId: version }));
  }
}

function required<T>(value: T | undefined, name: string): T {
  if (value === undefined || value === '') throw new PolarisError('BLOB_STORE_FAILED', `S3 answered without ${name}`);
  return value;
}
