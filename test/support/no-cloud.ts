/**
 * Import this first: the process and its children then have the account of no cloud, whatever the machine offers.
 *
 * An S3 client without keys asks the machine's metadata address for some. So there are keys, which open nothing, and
 * every address leads to a loopback port where nothing listens.
 */
const NOWHERE = 'http://127.0.0.1:9';

export const NO_CLOUD: Readonly<Record<string, string>> = {
  AWS_ACCESS_KEY_ID: 'test',
  AWS_SECRET_ACCESS_KEY: 'test',
  AWS_REGION: 'us-east-1',
  AWS_ENDPOINT_URL: NOWHERE,
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_EC2_METADATA_SERVICE_ENDPOINT: NOWHERE,
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
};

// A profile or another endpoint would come before these.
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
Object.assign(process.env, NO_CLOUD);
