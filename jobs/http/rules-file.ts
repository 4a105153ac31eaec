/**
 * The form of the rules file (rules.ts). It names where secret values are and contains none, so errors may quote it.
 *
 *     {
 *       "secrets": {
 *         "crm": { "env": "CRM_TOKEN", "for": ["https://crm.example.com"] },
 *         "erp": { "oauth": { "tokenUrl": "https://…", "clientId": "polaris", "clientSecret": { "file": "…" } }, "for": […] }
 *       },
 *       "certificates": { "bank": { "cert": "bank.crt", "key": "bank.key", "for": ["https://bank.example.com"] } },
 *       "allow": ["169.254.170.2"]
 *     }
 */
import type { BlockList } from 'node:net';
import { blockList } from '../../src/outbound/addresses.ts';

/** Where in a request a secret can stand. */
const PLACES = ['headers', 'url', 'body'] as const;
export type Place = (typeof PLACES)[number];

/** Where a secret value is. */
export type Source = { readonly env: string } | { readonly file: string };

export interface OAuthEntry {
  readonly tokenUrl: string;
  readonly clientId: string;
  /** Null: the client has a certificate instead (RFC 8705). */
  readonly clientSecret: Source | null;
  /** Where the token request has the client's id and secret. */
  readonly authentication: 'basic' | 'body';
  /** Further fields of the token request. */
  readonly parameters: Readonly<Record<string, string>>;
}

export interface SecretEntry {
  readonly source: Source | { readonly oauth: OAuthEntry };
  readonly origins: readonly string[];
  readonly places: readonly Place[];
}

/** Paths of PEM files. */
export interface CertificateEntry {
  readonly name: string;
  readonly cert: string | null;
  readonly key: string | null;
  readonly ca: string | null;
  readonly passphrase: Source | null;
}

export interface RulesFile {
  readonly secrets: ReadonlyMap<string, SecretEntry>;
  /** By origin. */
  readonly certificates: ReadonlyMap<string, CertificateEntry>;
  readonly allowed: BlockList;
}

type Fields = Readonly<Record<string, unknown>>;

/** @throws Error that names the field */
export function parseRulesFile(text: string): RulesFile {
  const file = fieldsOf(JSON.parse(text), 'it', ['secrets', 'certificates', 'allow']);
  const { secrets = {}, certificates = {}, allow = [] } = file;
  if (!isTexts(allow)) throw new Error('"allow" must be a list of addresses');
  const named = Object.entries(fieldsOf(secrets, '"secrets"'));
  return {
    secrets: new Map(named.map(([name, value]) => [name, secretOf(value, `secrets.${name}`)])),
    certificates: certificatesOf(fieldsOf(certificates, '"certificates"')),
    allowed: blockList(allow),
  };
}

function secretOf(value: unknown, path: string): SecretEntry {
  const { for: origins, in: places = ['headers'], oauth, env, file } = fieldsOf(value, path);
  const known = isTexts(places) ? places.flatMap((name) => PLACES.filter((place) => place === name)) : [];
  if (!isTexts(places) || known.length < places.length) {
    throw new Error(`${path}.in must be a list with some of ${PLACES.join(', ')}`);
  }
  const common = { origins: originsOf(origins, path), places: known };
  if ([env, file, oauth].filter((source) => source !== undefined).length !== 1) {
    throw new Error(`${path} must have one of "env", "file" and "oauth"`);
  }
  return {
    ...common,
    source: oauth === undefined ? sourceOf(value, path) : { oauth: oauthOf(oauth, `${path}.oauth`) },
  };
}

const TOKEN_PARAMETERS = ['scope', 'audience', 'resource'];

function oauthOf(value: unknown, path: string): OAuthEntry {
  const fields = fieldsOf(value, path, ['tokenUrl', 'clientId', 'clientSecret', 'authentication', ...TOKEN_PARAMETERS]);
  const { tokenUrl, clientId, clientSecret, authentication = 'basic' } = fields;
  if (typeof tokenUrl !== 'string' || !URL.canParse(tokenUrl) || !/^https?:\/\/[^/?#@]+([/?]|$)/.test(tokenUrl)) {
    throw new Error(`${path}.tokenUrl must be an http or https URL without user and password`);
  }
  if (authentication !== 'basic' && authentication !== 'body') {
    throw new Error(`${path}.authentication must be "basic" or "body"`);
  }
  const given = TOKEN_PARAMETERS.filter((name) => fields[name] !== undefined);
  return {
    tokenUrl,
    clientId: textOf(clientId, `${path}.clientId`),
    clientSecret: clientSecret === undefined ? null : sourceOf(clientSecret, `${path}.clientSecret`),
    authentication,
    parameters: Object.fromEntries(given.map((name) => [name, textOf(fields[name], `${path}.${name}`)])),
  };
}

function certificatesOf(entries: Fields): ReadonlyMap<string, CertificateEntry> {
  const byOrigin = new Map<string, CertificateEntry>();
  for (const [name, value] of Object.entries(entries)) {
    const path = `certificates.${name}`;
    const fields = fieldsOf(value, path, ['cert', 'key', 'passphrase', 'ca', 'for']);
    const file = (field: string) => (fields[field] === undefined ? null : textOf(fields[field], `${path}.${field}`));
    const [cert, key, ca] = [file('cert'), file('key'), file('ca')];
    if ((cert === null) !== (key === null) || (cert ?? ca) === null) {
      throw new Error(`${path} must have "cert" and "key", or "ca", or all three`);
    }
    const passphrase = fields['passphrase'] === undefined ? null : sourceOf(fields['passphrase'], `${path}.passphrase`);
    for (const origin of originsOf(fields['for'], path)) {
      const other = byOrigin.get(origin)?.name ?? name;
      if (!origin.startsWith('https:')) throw new Error(`${path} is for ${origin}, which is not https`);
      if (other !== name) throw new Error(`${path} and certificates.${other} are both for ${origin}`);
      byOrigin.set(origin, { name, cert, key, ca, passphrase });
    }
  }
  return byOrigin;
}

function originsOf(value: unknown, path: string): readonly string[] {
  const isOrigin = (text: string) => URL.canParse(text) && /^https?:\/\/[^/?#@]+\/?$/.test(text);
  if (isTexts(value) && value.every(isOrigin)) return value.map((origin) => new URL(origin).origin);
  throw new Error(`${path} must have "for", a list of origins such as "https://api.example.com"`);
}

function sourceOf(value: unknown, path: string): Source {
  const { env, file } = isFields(value) ? value : ({} as Fields);
  if (typeof env === 'string' && file === undefined) return { env };
  if (typeof file === 'string' && env === undefined) return { file };
  throw new Error(`${path} must say where the value is: {"env": "VARIABLE"} or {"file": "/path"}`);
}

/** @param names all that it may have; absent: any */
function fieldsOf(value: unknown, path: string, names?: readonly string[]): Fields {
  if (!isFields(value)) throw new Error(`${path} must be a JSON object`);
  const unknown = Object.keys(value).find((name) => names?.includes(name) === false);
  if (unknown !== undefined) throw new Error(`there is no "${unknown}" in ${path}; there are ${names?.join(', ')}`);
  return value;
}

function textOf(value: unknown, path: string): string {
  if (typeof value === 'string' && value !== '') return value;
  throw new Error(`${path} must be a text`);
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}
