/**
 * Mocks of the services in the recipes of docs/tasks/http-calls.md, by their headings. Statuses, headers and the shapes
 * of bodies follow each service's manual.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { expect } from 'vitest';

export interface Request {
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

export type Reply = readonly [status: number, body: unknown, headers?: Readonly<Record<string, string>>];

export interface MockService {
  readonly columns: string;
  /** The line of the input for a row. */
  readonly line: (row: number) => string;
  /** The column that the command adds to that line. */
  readonly answer: (row: number) => string;
  /** Checks the form of a request, and returns its rows with the body of its answer. */
  readonly accept: (request: Request) => { readonly rows: readonly number[]; readonly body: unknown };
  /** Each of these answers one request. */
  readonly throttles: readonly Reply[];
  /** The answer while the account is refused. Its message is `REFUSED`. */
  readonly refusal: Reply;
}

export const KEY = 'key-of-the-account';
export const REFUSED = 'this account cannot be served';
const BUSY = 'too many calls';
const BEARER = { authorization: `Bearer ${KEY}` };

const rowIn = (text: string): number => Number(/\d+/.exec(text)?.[0]);
const textOf = (row: number): string => `text ${row}`;
const promptOf = (row: number): string => `Summarize: ${textOf(row)}`;
const summaryOf = (row: number): string => `summary ${row}`;
const vectorOf = (row: number): readonly number[] => [row, 0.5];

const CHAT = { columns: 'text', line: textOf, answer: summaryOf };
const EMBEDDINGS = { columns: 'text', line: textOf, answer: (row: number) => `"[${vectorOf(row)}]"` };

function jsonOf(request: Request, path: string, headers: object) {
  expect(request).toMatchObject({ path, headers: { 'content-type': 'application/json', ...headers } });
  return JSON.parse(request.text);
}

function chatRow(request: Request, path: string, headers: object, fields: object = {}): number {
  const body = jsonOf(request, path, headers);
  const row = rowIn(body.messages[0].content);
  expect(body).toEqual({ model: expect.any(String), messages: [{ role: 'user', content: promptOf(row) }], ...fields });
  return row;
}

function inputRows(request: Request, path: string, headers: object, fields: object = {}): readonly number[] {
  const body = jsonOf(request, path, headers);
  const rows: number[] = body.input.map(rowIn);
  expect(body).toEqual({ model: expect.any(String), input: rows.map(textOf), ...fields });
  return rows;
}

/** Only its `index` says to which text an item belongs. */
function indexedVectors(rows: readonly number[]) {
  const data = rows.map((row, index) => ({ object: 'embedding', index, embedding: vectorOf(row) })).reverse();
  return { rows, body: { object: 'list', data, usage: { total_tokens: rows.length } } };
}

const OPENAI = {
  throttles: [
    [
      429,
      { error: { message: BUSY, type: 'requests', param: null, code: 'rate_limit_exceeded' } },
      {
        'x-ratelimit-limit-requests': '500',
        'x-ratelimit-remaining-requests': '0',
        'x-ratelimit-reset-requests': '120ms',
      },
    ],
  ],
  refusal: [429, { error: { message: REFUSED, type: 'insufficient_quota', code: 'credit_balance_exhausted' } }],
} as const;

const anthropicError = (type: string, message: string, more = {}) => ({
  type: 'error',
  error: { type, message, ...more },
});

/** Anthropic has a second way to refuse an account, which looks like a rate limit. */
export const SPEND_CAP: Reply = [
  429,
  anthropicError('rate_limit_error', REFUSED, { details: { error_code: 'enforced_spend_limit_reached' } }),
];

const googleError = (code: number, status: string, message: string, type: string, detail: object): Reply => [
  code,
  { error: { code, message, status, details: [{ '@type': `type.googleapis.com/google.rpc.${type}`, ...detail }] } },
];
const GEMINI_KEY = { 'x-goog-api-key': KEY };
const GEMINI = {
  throttles: [googleError(429, 'RESOURCE_EXHAUSTED', BUSY, 'RetryInfo', { retryDelay: '1s' })],
  refusal: googleError(400, 'INVALID_ARGUMENT', REFUSED, 'ErrorInfo', { reason: 'API_KEY_INVALID' }),
};

/** Ollama has no accounts. It refuses all requests for a model that it has not pulled. */
const OLLAMA = { throttles: [[503, { error: BUSY }]], refusal: [404, { error: REFUSED }] } as const;

const productOf = (row: number): string => `gid://shopify/Product/${row}`;

export const SERVICES = {
  'OpenAI chat': {
    ...{ ...CHAT, ...OPENAI },
    accept(request) {
      const row = chatRow(request, '/v1/chat/completions', BEARER);
      const message = { role: 'assistant', content: summaryOf(row) };
      return { rows: [row], body: { choices: [{ index: 0, message, finish_reason: 'stop' }] } };
    },
  },
  'OpenAI embeddings': {
    ...{ ...EMBEDDINGS, ...OPENAI },
    accept: (request) => indexedVectors(inputRows(request, '/v1/embeddings', BEARER)),
  },
  'Anthropic chat': {
    ...CHAT,
    accept(request) {
      const headers = { 'x-api-key': KEY, 'anthropic-version': '2023-06-01' };
      const row = chatRow(request, '/v1/messages', headers, { max_tokens: expect.any(Number) });
      return { rows: [row], body: { content: [{ type: 'text', text: summaryOf(row) }], stop_reason: 'end_turn' } };
    },
    throttles: [
      [429, anthropicError('rate_limit_error', BUSY), { 'retry-after': '1' }],
      [529, anthropicError('overloaded_error', BUSY)],
    ],
    refusal: [400, anthropicError('invalid_request_error', REFUSED)],
  },
  'Voyage embeddings': {
    ...EMBEDDINGS,
    accept: (request) => indexedVectors(inputRows(request, '/v1/embeddings', BEARER, { input_type: 'document' })),
    throttles: [[429, { detail: BUSY }]],
    refusal: [401, { detail: REFUSED }],
  },
  'Gemini chat': {
    ...{ ...CHAT, ...GEMINI },
    accept(request) {
      const body = jsonOf(request, '/v1beta/models/gemini-2.5-flash:generateContent', GEMINI_KEY);
      const row = rowIn(request.text);
      expect(body).toEqual({ contents: [{ parts: [{ text: promptOf(row) }] }] });
      const content = { role: 'model', parts: [{ text: summaryOf(row) }] };
      return { rows: [row], body: { candidates: [{ content, finishReason: 'STOP' }] } };
    },
  },
  'Gemini embeddings': {
    ...{ ...EMBEDDINGS, ...GEMINI },
    accept(request) {
      const model = 'models/gemini-embedding-001';
      const body = jsonOf(request, `/v1beta/${model}:batchEmbedContents`, GEMINI_KEY);
      const rows: number[] = body.requests.map((one: { content: unknown }) => rowIn(JSON.stringify(one.content)));
      expect(body).toEqual({ requests: rows.map((row) => ({ model, content: { parts: [{ text: textOf(row) }] } })) });
      expect(rows.length).toBeLessThanOrEqual(100);
      return { rows, body: { embeddings: rows.map((row) => ({ values: vectorOf(row) })) } };
    },
  },
  'Ollama chat': {
    ...{ ...CHAT, ...OLLAMA },
    accept(request) {
      const row = chatRow(request, '/api/chat', {}, { stream: false });
      const message = { role: 'assistant', content: summaryOf(row) };
      return { rows: [row], body: { message, done: true, done_reason: 'stop' } };
    },
  },
  'Ollama embeddings': {
    ...{ ...EMBEDDINGS, ...OLLAMA },
    accept(request) {
      const rows = inputRows(request, '/api/embed', {}, { truncate: false });
      return { rows, body: { embeddings: rows.map(vectorOf) } };
    },
  },
  GitHub: {
    columns: 'number,label',
    line: (row) => `${row},area-${row}`,
    answer: (row) => `"[{""name"":""area-${row}""}]"`,
    accept(request) {
      const row = rowIn(request.path);
      const headers = { ...BEARER, accept: 'application/vnd.github+json', 'user-agent': expect.any(String) };
      expect(jsonOf(request, `/repos/acme/app/issues/${row}/labels`, headers)).toEqual({ labels: [`area-${row}`] });
      return { rows: [row], body: [{ name: `area-${row}` }] };
    },
    throttles: [
      [403, { message: 'Slow down: a secondary rate limit applies.' }, { 'x-ratelimit-remaining': '4000' }],
      [403, { message: BUSY }, { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': '1700000000' }],
    ],
    refusal: [403, { message: REFUSED, status: '403' }, { 'x-ratelimit-remaining': '4000' }],
  },
  Stripe: {
    columns: 'id,email',
    line: (row) => `${row},c+${row}@example.com`,
    answer: (row) => `cus_${row}`,
    accept({ path, headers, text }) {
      const form = Object.fromEntries(new URLSearchParams(text));
      const row = rowIn(form['email'] ?? '');
      expect({ path, ...headers }).toMatchObject({
        ...{ path: '/v1/customers', ...BEARER, 'content-type': 'application/x-www-form-urlencoded' },
        'idempotency-key': expect.stringMatching(`/point/${row - 1}$`),
      });
      expect(form).toEqual({
        email: `c+${row}@example.com`,
        'metadata[crm_id]': `${row}`,
        'preferred_locales[0]': 'en',
      });
      return { rows: [row], body: { id: `cus_${row}`, object: 'customer' } };
    },
    throttles: [[429, { error: { type: 'invalid_request_error', message: BUSY } }]],
    refusal: [401, { error: { type: 'invalid_request_error', code: 'api_key_expired', message: REFUSED } }],
  },
  GraphQL: {
    columns: 'id,title',
    line: (row) => `${productOf(row)},Lamp ${row}`,
    answer: (row) => `lamp-${row}`,
    accept(request) {
      const body = jsonOf(request, '/admin/api/2026-01/graphql.json', { 'x-shopify-access-token': KEY });
      const row = rowIn(body.variables.p.id);
      expect(body).toEqual({
        query: expect.stringMatching(
          /^mutation\(\$p: ProductUpdateInput!\) .*productUpdate\(product: \$p\).*userErrors/,
        ),
        variables: { p: { id: productOf(row), title: `Lamp ${row}` } },
      });
      const product = { id: productOf(row), handle: `lamp-${row}` };
      return { rows: [row], body: { data: { productUpdate: { product, userErrors: [] } } } };
    },
    throttles: [
      [
        200,
        {
          errors: [{ message: 'Throttled', extensions: { code: 'THROTTLED' } }],
          extensions: { cost: { requestedQueryCost: 10, throttleStatus: { currentlyAvailable: 4, restoreRate: 100 } } },
        },
      ],
    ],
    refusal: [402, { errors: REFUSED }],
  },
} satisfies Record<string, MockService>;
