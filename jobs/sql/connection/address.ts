/**
 * The address of a database: where it is, how to connect, and which settings its sessions get.
 */

import type { Setting } from './session-settings.ts';
import type { TlsSettings } from './tls.ts';

/** One of the servers of a URL. */
export interface Endpoint {
  /** What the certificate and the password file call it: a name, an IP address, or the directory of a socket of PostgreSQL. */
  readonly host: string;
  /** Connected to in place of `host`. */
  readonly ip: string | null;
  readonly port: number;
  /** Path of a Unix socket; null for TCP. */
  readonly socket: string | null;
}

export const TARGETS = ['any', 'read-write', 'read-only', 'primary', 'standby', 'prefer-standby'] as const;
export type Target = (typeof TARGETS)[number];

interface CommonAddress {
  readonly endpoints: readonly Endpoint[];
  /** Which of the servers is wanted; null if the URL does not say. */
  readonly target: Target | null;
  readonly isShuffled: boolean;
  readonly user: string;
  /** As the URL has it, which should be `{secret.NAME}`; null without one. */
  readonly password: string | null;
  /** From the variables or the service file of this process. */
  readonly localPassword: string | null;
  readonly passwordFile: string;
  readonly database: string;
  readonly tls: TlsSettings;
  /** For each server. */
  readonly connectMs: number;
  readonly settings: readonly Setting[];
}

export interface PostgresAddress extends CommonAddress {
  readonly dialect: 'postgres';
  readonly options: string | null;
  readonly applicationName: string;
  readonly isDirectTls: boolean;
  readonly channelBinding: 'disable' | 'prefer' | 'require';
  /** Methods of authentication that the server may ask for. */
  readonly authMethods: readonly string[];
  /** Whether policies may hide rows. Otherwise a statement that they would affect is an error. */
  readonly allowsRowSecurity: boolean;
}

export interface MysqlAddress extends CommonAddress {
  readonly dialect: 'mysql';
  readonly isCompressed: boolean;
  readonly allowsCleartext: boolean;
  /** A password without TLS is encrypted with the RSA key of the server: from this file, or from the server if it may be asked. */
  readonly publicKeyFile: string | null;
  readonly asksForPublicKey: boolean;
  /** Whether the session keeps the `sql_mode` of the server, and warnings pass. */
  readonly allowsWarnings: boolean;
}

export type Address = PostgresAddress | MysqlAddress;

/** `db:5432/shop`, for texts. */
export function placeOf({ endpoints, database }: Address): string {
  return `${endpoints.map(endpointText).join(',')}/${database}`;
}

export function endpointText({ host, port, socket }: Endpoint): string {
  return socket ?? `${host.includes(':') ? `[${host}]` : host}:${port}`;
}
