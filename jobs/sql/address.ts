/**
 * The address of a database: `postgres://USER@HOST:PORT/DATABASE?sslmode=require`, the same for `mysql://`.
 *
 * `sslmode` and `sslrootcert` mean what they mean for libpq, for both kinds of servers.
 */
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { userInfo } from 'node:os';
import type { ConnectionMetadata } from './connection-fields.ts';
import type { Dialect } from './statement.ts';

export interface Address {
  readonly dialect: Dialect;
  /** A name, or the directory of the socket of PostgreSQL. */
  readonly host: string;
  readonly port: number;
  /** Path of the socket of a MySQL server; null for TCP. */
  readonly socket: string | null;
  readonly user: string;
  /** Null if the URL has none, as it should. */
  readonly password: string | null;
  readonly database: string;
  readonly sslmode: SslMode;
  readonly sslrootcert: string | null;
}

const SSL_MODES = ['disable', 'require', 'verify-ca', 'verify-full'] as const;
type SslMode = (typeof SSL_MODES)[number];

const SCHEMES: { readonly [scheme: string]: { readonly dialect: Dialect; readonly port: number } } = {
  'postgres:': { dialect: 'postgres', port: 5432 },
  'postgresql:': { dialect: 'postgres', port: 5432 },
  'mysql:': { dialect: 'mysql', port: 3306 },
  'mariadb:': { dialect: 'mysql', port: 3306 },
};
const PARAMETERS = ['sslmode', 'sslrootcert', 'host', 'socket'];

/** @throws Error that names what is wrong */
export function readAddress({ url }: ConnectionMetadata): Address {
  return parseAddress(url);
}

/** @throws Error that names what is wrong, without the password */
export function parseAddress(text: string): Address {
  let url: URL;
  try {
    url = new URL(text);
  } catch {
    throw new Error('url is not a URL such as postgres://USER@HOST:PORT/DATABASE');
  }
  const scheme = SCHEMES[url.protocol];
  if (scheme === undefined) throw new Error(`url begins with ${url.protocol}//; there are postgres:// and mysql://`);
  const unknown = [...url.searchParams.keys()].find((key) => !PARAMETERS.includes(key));
  if (unknown !== undefined) throw new Error(`url has the parameter ${unknown}; there are ${PARAMETERS.join(', ')}`);
  const database = decodeURIComponent(url.pathname.slice(1));
  if (database === '') throw new Error('url has no database; write postgres://USER@HOST:PORT/DATABASE');
  const sslmode = url.searchParams.get('sslmode') ?? 'disable';
  const mode = SSL_MODES.find((known) => known === sslmode);
  if (mode === undefined) throw new Error(`url has sslmode=${sslmode}; there are ${SSL_MODES.join(', ')}`);
  // URLs have IPv6 addresses in brackets, sockets do not.
  const host = url.searchParams.get('host') ?? (url.hostname.replace(/^\[|\]$/g, '') || 'localhost');
  // mysql2 would check the certificate for `localhost`.
  if (mode === 'verify-full' && scheme.dialect === 'mysql' && isIP(host) !== 0) {
    throw new Error('sslmode=verify-full of a MySQL server needs its name in the url, not its IP address');
  }
  return {
    dialect: scheme.dialect,
    host,
    port: Number(url.port || scheme.port),
    socket: url.searchParams.get('socket'),
    user: decodeURIComponent(url.username) || userInfo().username,
    password: url.password === '' ? null : decodeURIComponent(url.password),
    database,
    sslmode: mode,
    sslrootcert: url.searchParams.get('sslrootcert'),
  };
}

/** `db:5432/shop`, for texts. */
export function placeOf({ host, port, socket, database }: Address): string {
  return `${socket ?? `${host}:${port}`}/${database}`;
}

/** The part of the options of `node:tls` that both drivers take. */
export interface Tls {
  /** Whether the certificate must come from a known authority. */
  readonly rejectUnauthorized: boolean;
  readonly ca?: string;
}

/** Null for a connection without TLS. */
export function tlsOf({ sslmode, sslrootcert }: Address): Tls | null {
  if (sslmode === 'disable') return null;
  // As in libpq, a root certificate turns the encryption into a check.
  const rejectUnauthorized = sslmode !== 'require' || sslrootcert !== null;
  return { rejectUnauthorized, ...(sslrootcert === null ? {} : { ca: readFileSync(sslrootcert, 'utf8') }) };
}
