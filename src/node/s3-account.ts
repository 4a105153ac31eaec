/**
 * Reads the S3 settings from the standard AWS environment variables, so that keys never appear on a command line.
 *
 * The AWS SDK resolves whatever is missing here, from profiles, single sign-on, web identity or the machine's role.
 */
import { PolarisError } from '../base/errors.ts';

export interface S3Account {
  readonly region?: string;
  readonly endpoint?: string;
  readonly credentials?: {
    readonly accessKeyId: string;
    readonly secretAccessKey: string;
    /** Only temporary credentials, such as those of a role or a single sign-on, have this token. */
    readonly sessionToken?: string;
  };
}

/**
 * Reads the account. An empty variable counts as unset.
 *
 * @throws PolarisError USAGE if only one of the key id and the secret key is set
 */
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
