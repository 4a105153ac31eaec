/**
 * The OpenAPI 3.1 document: the table of operations with the schemas of requests and answers, the errors and the roles.
 */
import { STATUS_CODES } from 'node:http';
import { ERRORS, type ErrorCode } from '../../base/errors.ts';
import { BODY_BYTES_MAX } from '../../base/limits.ts';
import { packageVersion } from '../../base/package.ts';
import { MIB } from '../../base/units.ts';
import { throttleSchema } from '../../state/model/hooks.ts';
import { CONTROLS } from '../../state/model/job-types.ts';
import { NUMBER_OPTIONS } from '../../state/model/options.ts';
import { COOKIE } from '../access/cookie.ts';
import { NEEDS } from '../access/route-roles.ts';
import { PROBLEM_TYPE } from '../request/problem.ts';
import answers from './answers.json' with { type: 'json' };
import { type Media, OPERATIONS, type Operation, TAGS } from './operations.ts';
import { headerParameter, NAMESPACE, pathParameters, queryParameters } from './parameters.ts';
import { accepted, exact, OPTIONS, ref, type Schema } from './schema.ts';

const DESCRIPTION = `Any node takes any request. A JSON body is UTF-8 and has at most ${BODY_BYTES_MAX / MIB} MiB; unknown fields and parameters are refused.
Errors are problem documents (RFC 9457) with a \`code\`; \`retryable\` says whether the same request may succeed later.`;

export function openapiDocument(): Schema {
  const paths: Record<string, Record<string, Schema>> = {};
  for (const [route, operation] of Object.entries(OPERATIONS)) {
    const [method = '', url = ''] = route.split(' ');
    const path = url.replaceAll(/:(\w+)/g, '{$1}');
    paths[path] = { ...paths[path], [method.toLowerCase()]: operationOf(route, url, operation) };
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Polaris',
      version: packageVersion(),
      description: DESCRIPTION,
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    servers: [{ url: '/' }],
    tags: Object.entries(TAGS).map(([name, description]) => ({ name, description })),
    paths,
    components: {
      schemas: schemas(),
      parameters: { namespace: NAMESPACE },
      responses: { Problem: { description: 'An error', content: { [PROBLEM_TYPE]: { schema: ref('Problem') } } } },
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer', description: 'An access token, with a role' },
        cookie: { type: 'apiKey', in: 'cookie', name: COOKIE, description: 'The same, for pages of a node' },
      },
    },
  };
}

function operationOf(route: string, url: string, operation: Operation): Schema {
  const {
    id,
    tag,
    summary,
    query,
    headers = [],
    body,
    isBodyOptional = false,
    answers: media,
    errors = [],
  } = operation;
  const need = NEEDS[route];
  const parameters = [
    ...pathParameters(url),
    ...(query === undefined ? [] : queryParameters(query)),
    ...headers.map(headerParameter),
    ...(need === 'none' ? [] : [{ $ref: '#/components/parameters/namespace' }]),
  ];
  const statuses = Object.entries(media).map(([status, content]) => [
    status,
    { description: STATUS_CODES[status], ...(Object.keys(content).length > 0 && { content: contentOf(content) }) },
  ]);
  return {
    operationId: id,
    tags: [tag],
    summary,
    ...(parameters.length > 0 && { parameters }),
    ...(body !== undefined && { requestBody: { required: !isBodyOptional, content: contentOf(body) } }),
    responses: {
      ...Object.fromEntries(statuses),
      ...problemsOf(errors),
      default: { $ref: '#/components/responses/Problem' },
    },
    // A cluster without tokens admits every request.
    security: need === 'none' ? [] : [{ token: [need] }, { cookie: [need] }, {}],
  };
}

function contentOf(media: Media): Schema {
  return Object.fromEntries(Object.entries(media).map(([type, schema]) => [type, { schema: exact(schema, '') }]));
}

/** By status, with the codes in the description. */
function problemsOf(codes: readonly ErrorCode[]): Schema {
  const content = { [PROBLEM_TYPE]: { schema: ref('Problem') } };
  const statuses = new Set(codes.map((code) => ERRORS[code].status));
  return Object.fromEntries(
    Array.from(statuses, (status) => {
      const alike = codes.filter((code) => ERRORS[code].status === status);
      const description = alike.map((code) => `\`${code}\`: ${ERRORS[code].text}`).join('\n\n');
      return [status, { description, content }];
    }),
  );
}

function schemas(): Schema {
  const made = Object.entries(answers).map(([name, schema]) => [name, exact(schema, name)]);
  return {
    ...Object.fromEntries(made),
    [OPTIONS.submitted]: optionsOf(Object.keys(answers.JobOptions.properties)),
    [OPTIONS.changed]: optionsOf(CONTROLS),
  };
}

/** Job options in a request: all are optional, with the bounds and defaults of `fillOptions`. */
function optionsOf(names: readonly string[]): Schema {
  const options: { readonly [name: string]: Schema } = answers.JobOptions.properties;
  const throttle = { anyOf: [accepted(throttleSchema), { type: 'null' }] };
  const properties = names.map((name) => {
    const row = NUMBER_OPTIONS[name as keyof typeof NUMBER_OPTIONS];
    return [name, { ...exact(options[name] ?? {}, name), ...boundsOf(row), ...(name === 'throttle' && throttle) }];
  });
  return { type: 'object', properties: Object.fromEntries(properties), additionalProperties: false };
}

function boundsOf(row: (typeof NUMBER_OPTIONS)[keyof typeof NUMBER_OPTIONS] | undefined): Schema {
  if (row === undefined) return {};
  const { min, max, fallback } = row;
  const type = fallback === null ? ['integer', 'null'] : 'integer';
  return { type, minimum: min, maximum: max, default: fallback };
}
