/**
 * A password that the URL names as `{secret.NAME}`.
 *
 * Anyone who may submit chooses the URL. So the secret must be for the server that is connected to, whatever the URL calls it.
 */
import { ownSecrets } from '../../../src/base/secrets/job-secrets.ts';
import { withSecrets } from '../../../src/base/secrets/placeholders.ts';
import { serverOf } from '../../../src/base/secrets/rules-file.ts';
import type { Address, Endpoint } from './address.ts';

/** With the value of its password. @throws RulesError unless the secret is for all its servers */
export function withSecretPassword(address: Address): Address {
  if (address.password === null) return address;
  const password = withSecrets(address.password, (name) => {
    const [value = ''] = address.endpoints.map((endpoint) => ownSecrets().value(name, targetOf(address, endpoint)));
    return value;
  });
  return { ...address, password };
}

/** PostgreSQL names a socket by its directory and port, MySQL by its path. */
function targetOf({ dialect }: Address, { host, ip, port, socket }: Endpoint): string {
  if (dialect === 'postgres' || socket === null) return serverOf(dialect, ip ?? host, port);
  // A relative path must not pass for the name of a host.
  return serverOf(dialect, socket.startsWith('/') ? socket : `${process.cwd()}/${socket}`, null);
}
