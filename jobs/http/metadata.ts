/**
 * The metadata of a job of the type `http`.
 */

import { UNIT_LENGTH_MAX, UNITS_MAX } from '../../src/base/services/spending.ts';
import type { Json } from '../../src/base/types.ts';
import { MIB } from '../../src/base/units.ts';
import { MATCH_SCHEMA, type Match } from '../../src/jobtype/calls/answer-matching.ts';
import type { AnswerRule } from './answer-rules.ts';
import type { Expectation } from './expectation.ts';
import { ACTIONS, type StatusActions } from './verdict.ts';

export interface HttpMetadata {
  readonly url: string;
  /** Default: POST with a body, GET without one. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Json;
  /**
   * How a form writes objects and lists. By default they are JSON text, and a list of plain values repeats its field.
   */
  readonly form?: 'brackets';
  /** Texts in braces, such as `{stars}` of GraphQL, that are not misspelt placeholders. */
  readonly allowBraces?: readonly string[];
  /** Points per request. Default: 1. */
  readonly chunk?: number;
  /** A chunk whose body would be larger is sent in several requests. */
  readonly chunkBytes?: number;
  /** The path of the list in an answer that has one item per point of the chunk. */
  readonly each?: string;
  /** How the items of `each` are matched to their rows. Default: by position. */
  readonly match?: Match;
  /** Concurrent requests per task. */
  readonly concurrency?: number;
  readonly timeoutMs?: number;
  /** The first rule that matches an answer decides, before `status` and `expect`. */
  readonly when?: AnswerRule | readonly AnswerRule[];
  readonly status?: StatusActions;
  /** A call whose refusal the service replays is sent under a new idempotency key. */
  readonly newKeys?: boolean;
  /** What the body of a 2xx answer must have. A path with `*` behind that of `each` is about each item. */
  readonly expect?: Expectation | undefined;
  readonly result?: ResultColumns;
  /** For each unit, the path in an answer that holds the request's cost, or several paths whose values are summed. */
  readonly spend?: Readonly<Record<string, string | readonly string[]>>;
}

/** What the job collects: the status, also the body, or also fields of a JSON body and values of placeholders. */
export type ResultColumns = 'status' | 'body' | Readonly<Record<string, string>>;

/**
 * More concurrent requests would not fit into the default `commitEvery`, the most points that a task may have begun.
 */
export const CONCURRENCY_MAX = 100;
/** Size limit of an answer with `each`. 256 vectors of 3,072 numbers, with one number per line, take 19 MiB. */
const ITEMS_ANSWER_BYTES_MAX = 32 * MIB;

/** Returns undefined if the limit of any other answer applies. */
export function answerBytesMax({ each }: Pick<HttpMetadata, 'each'>): number | undefined {
  return each === undefined ? undefined : ITEMS_ANSWER_BYTES_MAX;
}

/** Whether the results come from the body of an answer. */
export function needsBody({ result, each }: Pick<HttpMetadata, 'result' | 'each'>): boolean {
  return (result !== undefined && result !== 'status') || each !== undefined;
}

const TEXT = { type: 'string', minLength: 1 } as const;
const PLACEHOLDER = '\\{(point|start|end|job|row\\.[^{}]+)\\}';
const AFTER_HOST = `([^{}]|${PLACEHOLDER}|\\{secret\\.[^{}]+\\})*`;
const URL_PATTERN = `^(https?://([^/?#@\\s{}]|${PLACEHOLDER})+([/?#]${AFTER_HOST})?|\\{row\\.[^{}]+\\}${AFTER_HOST})$`;

/** A path in the syntax of JSONPath, jq or JSON Pointer would never match, and the rule would let its answers pass. */
const RULE_PATH = {
  type: 'string',
  pattern: '^(?!\\$?\\.|\\$$|/)(?!.*\\[[-0-9*]*\\]).+$',
  description: 'a path of names, indexes and * that are joined with dots, such as errors.*.code',
} as const;

/** These keywords apply to an object, so they also describe a `when` that is one rule. */
const RULE = {
  required: ['then'],
  // A rule without a test would decide every answer.
  anyOf: [{ required: ['path'] }, { required: ['has'] }, { required: ['is'] }, { required: ['status'] }],
  additionalProperties: false,
  properties: {
    status: {
      type: ['integer', 'string'],
      minimum: 100,
      maximum: 599,
      pattern: '^[1-5]([0-9][0-9]|xx)$',
      description: 'a status such as 403, or a class such as 4xx',
    },
    path: RULE_PATH,
    is: { description: 'The value at the path.' },
    has: { ...TEXT, description: 'A part of the text at the path, or of the body, in any case.' },
    then: { enum: ACTIONS },
    after: {
      ...RULE_PATH,
      type: ['number', 'string'],
      exclusiveMinimum: 0,
      description: 'the seconds to wait, or the path of that time, such as error.details.*.retryDelay',
    },
  },
} as const;

export const METADATA_SCHEMA = {
  type: 'object',
  description: 'Sends an HTTP request for each row or point, and collects the answers.',
  examples: [
    { url: 'http://crm/customers/{row.id}', result: { score: 'data.score' } },
    { url: 'http://crm/customers', headers: { Authorization: 'Bearer {secret.crm}' }, body: { email: '{row.email}' } },
  ],
  required: ['url'],
  additionalProperties: false,
  properties: {
    url: {
      type: 'string',
      pattern: URL_PATTERN,
      description:
        'an http or https URL without user and password, such as http://crm:8080/customers/{point} or {row.url}; placeholders are {point}, {start}, {end}, {job}, {row.COLUMN}, and after the host {secret.NAME}',
    },
    method: {
      type: 'string',
      pattern: '^[A-Z]+$',
      description: 'a method in capital letters. Default: POST with a body, GET without one.',
    },
    headers: {
      type: 'object',
      propertyNames: { pattern: "^[A-Za-z0-9!#$%&'*+.^_`|~-]+$" },
      additionalProperties: { type: 'string' },
      description: 'Values may have placeholders, also {secret.NAME} of the file POLARIS_HTTP_RULES on the workers.',
    },
    body: {
      description:
        'JSON, or a text. Strings may have placeholders; one that is a single placeholder keeps its type. In a chunk, a list whose single item has {row.COLUMN} or {point} repeats it for each row.',
    },
    form: {
      enum: ['brackets'],
      description: 'Sends the body as a form whose nested fields are named in brackets: items[0][price]=7.',
    },
    allowBraces: {
      type: 'array',
      items: { type: 'string' },
      description: 'Texts in braces that are meant as they are, and not as placeholders: ["{stars}"].',
    },
    chunk: {
      type: 'integer',
      minimum: 1,
      maximum: 1_000_000,
      description: 'One request for so many points, with {start} and {end}, or {rows}. Default: one per point.',
    },
    chunkBytes: {
      type: 'integer',
      minimum: 1,
      description: 'A chunk whose body would have more bytes is sent in several requests.',
    },
    each: {
      ...TEXT,
      description:
        'The list in an answer that has one item per point of the chunk, such as data, or . for the whole answer. Paths of "result" then begin at the item.',
    },
    match: MATCH_SCHEMA,
    concurrency: {
      type: 'integer',
      minimum: 1,
      maximum: CONCURRENCY_MAX,
      description: 'Requests at a time of each task, unless -j sets those of the whole job. Default: 1.',
    },
    timeoutMs: {
      type: 'integer',
      minimum: 10,
      maximum: 86_400_000,
      description: 'For a complete answer. Default: 30000.',
    },
    when: {
      type: ['object', 'array'],
      ...RULE,
      items: { type: 'object', ...RULE },
      maxItems: 100,
      description:
        'What a body means, as a rule or a list of them: {"path": "error.code", "is": "no_credit", "then": "pause"}. The first that matches decides, before "status" and "expect".',
    },
    newKeys: {
      type: 'boolean',
      description: 'Sends a row under a new idempotency key if the service replays its stored refusal. Default: false.',
    },
    status: {
      type: 'object',
      propertyNames: { pattern: '^[1-5]([0-9][0-9]|xx)$' },
      additionalProperties: { enum: ACTIONS },
      description:
        'What a status means: {"409": "done", "404": "retry", "402": "pause"}. With {"5xx": "retry"}, a POST or PATCH is also sent again after a server error or a timeout.',
    },
    expect: {
      type: 'object',
      minProperties: 1,
      maxProperties: 100,
      propertyNames: { minLength: 1 },
      description:
        'What the JSON body of a 2xx answer must have, or the call fails: {"ok": true, "errors": null}. With each=items, {"items.*.status": 200} fails only the rows of other items.',
    },
    spend: {
      type: 'object',
      minProperties: 1,
      // One unit is reserved for `requests`.
      maxProperties: UNITS_MAX - 1,
      propertyNames: { pattern: '^[A-Za-z][A-Za-z0-9_-]*$', maxLength: UNIT_LENGTH_MAX },
      additionalProperties: {
        anyOf: [TEXT, { type: 'array', minItems: 1, items: TEXT }],
      },
      description:
        'Where an answer tells its cost, for limits and budgets: {"tokens": "usage.total_tokens"}. A list of paths is summed.',
    },
    result: {
      anyOf: [
        { enum: ['status', 'body'] },
        {
          type: 'object',
          minProperties: 1,
          maxProperties: 100,
          // These names are reserved for the built-in columns.
          propertyNames: { not: { enum: ['point', 'start', 'end', 'status'] } },
          additionalProperties: TEXT,
        },
      ],
      description:
        'Collects an answer per request: its status, its body, or fields such as {"id": "{row.id}", "score": "data.score"}.',
    },
  },
} as const;
