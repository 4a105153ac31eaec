/**
 * /v1/access: what the token of a request may do, and the access token of a page, in a cookie that its scripts cannot read. A page
 * needs it because `EventSource` sends no header.
 *
 * A browser adds a cookie to requests of any page, so it counts only if a header that no script can set says that a page of this node
 * sent the request. It then has the effect of the header `Authorization`, which takes precedence, and no other: roles and namespaces
 * are checked as always.
 */
import { TLSSocket } from 'node:tls';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { TOKEN_COOKIE } from '../../protocol/api/tokens.ts';
import { ANY_OBJECT } from '../openapi/operation.ts';
import { objectBody } from '../route/body.ts';
import { checkedRoute, PUBLIC, type Route, rawRoute } from '../route/route.ts';
import { SECRET_LENGTH_MAX } from './secret.ts';
import type { FinderContext } from './token-finder.ts';

/** A browser that is never used again must not keep a secret for years. */
const KEPT_SECONDS = 30 * 86_400;

const bodySchema = z.strictObject({
  token: z
    .string('must be the secret of an access token')
    .regex(/^[\x21-\x7e]+$/, 'must have printable characters without spaces')
    .max(SECRET_LENGTH_MAX, `may have ${SECRET_LENGTH_MAX} characters`),
});

export const OWN_TOKEN_ROUTES: readonly Route<FinderContext>[] = [
  rawRoute('GET /v1/access', {
    id: 'getAccess',
    summary: 'Returns the name and role of the token that you sent',
    // Answers with what the token of the request may do, or why it is refused.
    access: PUBLIC,
    answer: 'AccessJson',
    errors: ['UNAUTHORIZED'],
    handle: async ({ context: { finder }, request, reply }) => reply.send(await finder.findAnew(request)),
  }),
  checkedRoute('POST /v1/access/cookie', {
    id: 'setCookie',
    summary: 'Sets an access token as the cookie of the web page',
    // Checks the token in its body.
    access: PUBLIC,
    body: objectBody(bodySchema),
    answer: 'AccessJson',
    errors: ['UNAUTHORIZED'],
    /** Answers as `GET /v1/access` will. @throws PolarisError UNAUTHORIZED, BAD_REQUEST */
    async handle({ context: { finder }, request, reply, body: { token: secret } }) {
      const access = await finder.find({ headers: { authorization: `Bearer ${secret}` } });
      // A cluster without tokens has no use for a secret.
      if (access.token === null) return reply.send(access);
      const { expiresAt } = access.token;
      const leftSeconds = expiresAt === null ? KEPT_SECONDS : Math.ceil((Date.parse(expiresAt) - Date.now()) / 1_000);
      const seconds = Math.max(0, Math.min(KEPT_SECONDS, leftSeconds));
      return reply.header('set-cookie', cookieOf(request, encodeURIComponent(secret), seconds)).send(access);
    },
  }),
  checkedRoute('DELETE /v1/access/cookie', {
    id: 'deleteCookie',
    summary: 'Deletes the login cookie',
    access: PUBLIC,
    answer: { 200: ANY_OBJECT },
    async handle({ request, reply }) {
      return reply.header('set-cookie', cookieOf(request, '', 0)).send({});
    },
  }),
];

/** Turns the cookie of a page of this node into the header `Authorization`. */
export function acceptCookie({ raw }: FastifyRequest): void {
  const { headers } = raw;
  if (headers.authorization !== undefined || headers.cookie === undefined || !isOfOwnPage(headers)) return;
  const secret = secretIn(headers.cookie);
  if (secret !== null) headers.authorization = `Bearer ${secret}`;
}

function cookieOf({ raw }: FastifyRequest, value: string, seconds: number): string {
  // A proxy may have the certificate.
  const isSecure = raw.socket instanceof TLSSocket || raw.headers.origin?.startsWith('https:') === true;
  const attributes = `Path=/; Max-Age=${seconds}; HttpOnly; SameSite=Strict${isSecure ? '; Secure' : ''}`;
  return `${TOKEN_COOKIE}=${value}; ${attributes}`;
}

/**
 * Browsers send `Sec-Fetch-Site` over TLS and to this machine. Elsewhere, `Origin` or `Referer` name the page; `checkOrigin` has refused
 * any other origin.
 */
function isOfOwnPage({ host, origin, referer, 'sec-fetch-site': site }: FastifyRequest['raw']['headers']): boolean {
  if (site !== undefined) return site === 'same-origin';
  if (origin !== undefined) return true;
  return referer !== undefined && URL.canParse(referer) && new URL(referer).host === host;
}

/** Null without such a cookie, or if it is not what `set` made. */
function secretIn(cookies: string): string | null {
  const [, value] = /(?:^|; *)polaris-token=([^;]+)/.exec(cookies) ?? [];
  if (value === undefined) return null;
  try {
    const secret = decodeURIComponent(value);
    return bodySchema.safeParse({ token: secret }).success ? secret : null;
  } catch {
    return null;
  }
}
