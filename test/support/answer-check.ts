/**
 * Compares answers with `/openapi.json`: status, media type, and JSON with its schema. Fields that a schema does not
 * have are wrong, too.
 */
import type { ValidateFunction } from 'ajv';
import { Ajv2020 } from 'ajv/dist/2020.js';
import { openapiDocument } from '../../src/http/openapi/document.ts';
import type { Schema } from '../../src/http/openapi/schema.ts';
import { ROUTES } from '../../src/http/routes.ts';

const HINT = 'compare the route and the interface in src/protocol/api/; after a change of either: npm run openapi';
/** RFC 9457 allows further fields. */
const OPEN: readonly string[] = ['Problem'];
const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3,6}Z$/;

interface Answer {
  readonly method: string;
  /** `/v1/jobs/:id` or `/v1/jobs/0b5b8a0e?consistency=local`. */
  readonly path: string;
  readonly status: number;
  readonly contentType: string;
  /** JSON text or its value; undefined for all else. */
  readonly body: unknown;
}

type Responses = { readonly [status: string]: { readonly content?: { readonly [type: string]: Schema } } };

export class AnswerCheck {
  readonly #document = openapiDocument(ROUTES) as { readonly paths: { readonly [path: string]: Schema } };
  readonly #patterns = Object.keys(this.#document.paths).map((path) => {
    return { path, pattern: new RegExp(`^${path.replaceAll(/\{\w+\}/g, '[^/]+')}$`) };
  });
  readonly #ajv = new Ajv2020({ strict: false, validateSchema: false, formats: { 'date-time': ISO_TIME } });
  readonly #validators = new Map<string, ValidateFunction>();

  constructor() {
    this.#ajv.addSchema(closed(this.#document) as Schema, 'openapi');
  }

  /** What is wrong with an answer; null if nothing is, or if the route is not in the document. */
  complaint({ method, path: requested, status, contentType, body }: Answer): string | null {
    const path = this.#pathOf(requested);
    const operation = path === null ? undefined : this.#document.paths[path]?.[method.toLowerCase()];
    if (path === null || operation === undefined) return null;
    const type = contentType.split(';', 1)[0] ?? '';
    const subject = `${method} ${path} answered ${status}`;
    const { responses } = operation as { readonly responses: Responses };
    const isProblem = type === 'application/problem+json';
    const key = isProblem ? 'Problem' : String(status);
    if (!isProblem && responses[key] === undefined) return `${subject}, which the document lacks; ${HINT}`;
    if (type === '' || body === undefined) return null;
    if (!isProblem && responses[key]?.content?.[type] === undefined) {
      return `${subject} with the type ${type}, which the document lacks; ${HINT}`;
    }
    if (!type.includes('json')) return null;
    const place = isProblem
      ? ['components', 'schemas', 'Problem']
      : ['paths', path, method.toLowerCase(), 'responses', key, 'content', type, 'schema'];
    const validate = this.#validator(place);
    if (validate(typeof body === 'string' ? JSON.parse(body) : body)) return null;
    const [error] = validate.errors ?? [];
    const detail = `${error?.instancePath || 'the answer'} ${error?.message} ${JSON.stringify(error?.params)}`;
    return `${subject} with JSON that does not fit its schema: ${detail}; ${HINT}`;
  }

  #pathOf(requested: string): string | null {
    const [path = ''] = requested.split('?', 1);
    const template = path.replaceAll(/:(\w+)/g, '{$1}');
    if (template in this.#document.paths) return template;
    return this.#patterns.find(({ pattern }) => pattern.test(path))?.path ?? null;
  }

  #validator(place: readonly string[]): ValidateFunction {
    const $ref = `openapi#/${place.map((part) => encodeURIComponent(part.replaceAll('/', '~1'))).join('/')}`;
    const known = this.#validators.get($ref) ?? this.#ajv.compile({ $ref });
    this.#validators.set($ref, known);
    return known;
  }
}

/** Every object has only the fields that its schema names. */
function closed(value: unknown, name = ''): unknown {
  if (Array.isArray(value)) return value.map((part) => closed(part));
  if (typeof value !== 'object' || value === null) return value;
  const made: Record<string, unknown> = {};
  for (const [key, part] of Object.entries(value)) made[key] = closed(part, key);
  const isObject = made['type'] === 'object' && typeof made['properties'] === 'object';
  if (isObject && !OPEN.includes(name)) made['additionalProperties'] ??= false;
  return made;
}
