/**
 * /v1/access: reports what the token of a request may do, and stores the web page's token in a cookie that scripts
 * cannot read. The page needs the cookie because `EventSource` cannot send headers.
 *
 * A browser adds cookies to requests from any page. So the cookie counts only if a header that no script can set shows
 * that this node's own page sent the request. It then stands in for a missing `Authorization` header, and roles and
 * namespaces are checked as usual.
 */
import { TLSSocket } from 'node:tls';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { TOKEN_COOKIE } from '../../protocol/api/tokens.ts';
import { ANY_OBJECT } from '../openapi/operation.ts';
import { objectBody } from '../route/body.ts';
import { checkedRoute, PUBLIC, type Route, rawRoute } from '../route/route.ts';
import { checkClientAccount } from './account-checks.ts';
import { SECRET_LENGTH_MAX } from './secret.ts';
import type { FinderContext } from './token-finder.ts';

/** Maximum lifetime of the cookie, so that an abandoned browser does not keep a secret for years. */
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
    // The route is public because its handler reports what the token may do, or why it is refused.
    access: PUBLIC,
    answer: 'AccessJson',
    errors: ['UNAUTHORIZED'],
    async handle({ context, request, reply }) {
      const access = await context.finder.findAnew(request);
      if (!access.required) await checkClientAccount(context, request.raw);
      return reply.send(access);
    },
  }),
  checkedRoute('POST /v1/access/cookie', {
    id: 'setCookie',
    summary: 'Sets an access token as the cookie of the web page',
    // The route is public because its handler checks the token in the body.
    access: PUBLIC,
    body: objectBody(bodySchema),
    answer: 'AccessJson',
    errors: ['UNAUTHORIZED'],
    /**
     * Responds with what `GET /v1/access` will return once the cookie is set.
     *
     * @throws PolarisError UNAUTHORIZED, BAD_REQUEST
     */
    async handle({ context, request, reply, body: { token: secret } }) {
      const authorization = `Bearer ${secret}`;
      request.raw.headers.authorization = authorization;
      const access = await context.finder.find({ headers: { authorization } });
      if (!access.required) await checkClientAccount(context, request.raw);
      // A cluster without tokens has no use for a secret, except for the account token.
      if (access.token === null && context.accounts?.needsToken !== true) return reply.send(access);
      const expiresAt = access.token?.expiresAt ?? null;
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
  // Also check the origin, since a proxy may terminate TLS.
  const isSecure = raw.socket instanceof TLSSocket || raw.headers.origin?.startsWith('https:') === true;
  const attributes = `Path=/; Max-Age=${seconds}; HttpOnly; SameSite=Strict${isSecure ? '; Secure' : ''}`;
  return `${TOKEN_COOKIE}=${value}; ${attributes}`;
}

/**
 * Returns true if this node's own page sent the request. Browsers send `Sec-Fetch-Site` only over TLS and to localhost.
 * Otherwise `Origin` or `Referer` identifies the page, and `checkOrigin` has already refused foreign origins.
 */
function isOfOwnPage({ host, origin, referer, 'sec-fetch-site': site }: FastifyRequest['raw']['headers']): boolean {
  if (site !== undefined) return site === 'same-origin';
  if (origin !== undefined) return true;
  return referer !== undefined && URL.canParse(referer) && new URL(referer).host === host;
}

/** Returns the secret in the token cookie, or null if the cookie is missing or malformed. */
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
