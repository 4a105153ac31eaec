/**
 * The file of the operator: secrets for headers, each with the services that may get it, and addresses that jobs may call
 * although they are refused by default.
 *
 *     {
 *       "secrets": { "crm": { "env": "CRM_TOKEN", "for": ["https://crm.example.com"] } },
 *       "allow": ["169.254.170.2"]
 *     }
 *
 * Metadata is public, and anyone who may submit chooses the URL. So a secret is bound to origins: it never leaves for another
 * scheme, host or port.
 */
import { readFileSync } from 'node:fs';
import type { BlockList } from 'node:net';
import { errorText } from '../../src/base/errors.ts';
import { blockList } from '../../src/outbound/addresses.ts';
import type { Environment } from '../../src/outbound/proxy.ts';

/** Names the file, on each worker. */
export const RULES_VARIABLE = 'POLARIS_HTTP_RULES';

/** The file has a mistake, or does not allow what a job wants. */
export class RulesError extends Error {}

interface Secret {
  readonly source: { readonly env: string } | { readonly file: string };
  readonly origins: readonly string[];
}

export interface Rules {
  readonly allowed: BlockList;
  /** @throws RulesError when there is no such secret, or it is not for this origin */
  secret(name: string, origin: string): string;
}

/** The rules of this worker; none without a file. Read for each task, so a change needs no restart. */
export function readRules(environment: Environment): Rules {
  const path = environment[RULES_VARIABLE] || null;
  return path === null ? parseRules('{}', `${RULES_VARIABLE} is not set`, environment) : readFile(path, environment);
}

function readFile(path: string, environment: Environment): Rules {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (thrown) {
    throw new RulesError(`${RULES_VARIABLE}: ${errorText(thrown)}`);
  }
  return parseRules(text, path, environment);
}

/** @param place where the text is from, for errors */
export function parseRules(text: string, place: string, environment: Environment): Rules {
  const refuse = (what: string): never => {
    throw new RulesError(`${place}: ${what}`);
  };
  let file: unknown;
  try {
    file = JSON.parse(text);
  } catch (thrown) {
    return refuse(errorText(thrown));
  }
  if (!isRecord(file)) return refuse('it must be a JSON object');
  const { secrets = {}, allow = [], ...others } = file;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) return refuse(`there is no "${unknown}"; there are "secrets" and "allow"`);
  if (!isRecord(secrets)) return refuse('"secrets" must be an object');
  if (!isTexts(allow)) return refuse('"allow" must be a list of addresses');
  const known = new Map<string, Secret>();
  for (const [name, value] of Object.entries(secrets)) {
    known.set(name, secretOf(value) ?? refuse(`secrets.${name} must have "for", a list of origins such as ${EXAMPLE}`));
  }
  const secret = (name: string, origin: string): string => {
    const found = known.get(name);
    if (found === undefined) return refuse(`there is no secret "${name}" on this worker`);
    if (!found.origins.includes(origin)) return refuse(`the secret "${name}" is not for ${origin}`);
    return readSecret(found, environment) ?? refuse(`the secret "${name}" is empty or cannot be read`);
  };
  try {
    return { allowed: blockList(allow), secret };
  } catch (thrown) {
    return refuse(errorText(thrown));
  }
}

const EXAMPLE = '"https://api.example.com", and either "env" or "file"';

function secretOf(value: unknown): Secret | null {
  if (!isRecord(value)) return null;
  const { env, file, for: origins } = value;
  if (!isTexts(origins) || !origins.every(isOrigin)) return null;
  const plain = origins.map((origin) => new URL(origin).origin);
  if (typeof env === 'string' && file === undefined) return { source: { env }, origins: plain };
  return typeof file === 'string' && env === undefined ? { source: { file }, origins: plain } : null;
}

function isOrigin(text: string): boolean {
  return URL.canParse(text) && /^https?:\/\/[^/?#@]+\/?$/.test(text);
}

/** Without the line end that editors and `echo` write. */
function readSecret({ source }: Secret, environment: Environment): string | null {
  if ('env' in source) return environment[source.env] || null;
  try {
    return readFileSync(source.file, 'utf8').trim() || null;
  } catch {
    return null;
  }
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}
