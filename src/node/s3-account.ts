/**
 * The account of an S3 bucket, from the environment variables that all S3 tools use: keys must not appear on a command line.
 *
 * What is missing here the AWS SDK looks up: profiles, single sign-on, web identity, roles of the machine.
 */
import { PolarisError } from '../base/errors.ts';

export interface S3Account {
  readonly region?: string;
  readonly endpoint?: string;
  readonly credentials?: {
    readonly accessKeyId: string;
    readonly secretAccessKey: string;
    /** Belongs to temporary keys, as of a role or a single sign-on. */
    readonly sessionToken?: string;
  };
}

/** An empty variable counts as unset. @throws PolarisError USAGE for half a pair of keys. */
export function s3Account(environment: { readonly [name: string]: string | undefined }): S3Account {
  const first = (...names: readonly string[]) => names.map((name) => environment[name] || undefined).find(Boolean);
  const region = first('AWS_REGION', 'AWS_DEFAULT_REGION');
  const endpoint = first('AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL');
  const accessKeyId = first('AWS_ACCESS_KEY_ID');
  const secretAccessKey = first('AWS_SECRET_ACCESS_KEY');
  const sessionToken = first('AWS_SESSION_TOKEN');
  if ((accessKeyId === undefined) !== (secretAccessKey === undefined)) {
    const missing = accessKeyId === undefined ? 'AWS_ACCESS_KEY_ID' : 'AWS_SECRET_ACCESS_KEY';
    throw new PolarisError('USAGE', `--blobs s3://… needs ${missing} in the environment`);
  }
  const credentials = accessKeyId &&
    secretAccessKey && { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
  return { ...(region && { region }), ...(endpoint && { endpoint }), ...(credentials && { credentials }) };
}
