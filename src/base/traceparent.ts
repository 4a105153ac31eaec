/**
 * The header `traceparent` of W3C Trace Context, by which the spans of several services become one trace.
 */

/** Version, trace id, parent id and flags; later versions may add fields behind a dash. An id of only zeros is invalid. */
const TRACEPARENT = /^([0-9a-f]{2})-(?!0+-)([0-9a-f]{32})-(?!0+-)([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;
/** Of the only version that is defined so far. */
const VERSION = '00';
const INVALID_VERSION = 'ff';
const SAMPLED = 1;

export const TRACEPARENT_LENGTH = 55;

/** As it is passed on; undefined when it is missing or invalid, and then ignored. */
export function readTraceparent(value: unknown): string | undefined {
  const [, version, trace, parent, flags = '', more] = TRACEPARENT.exec(String(value)) ?? [];
  if (version === undefined || version === INVALID_VERSION) return undefined;
  if (version === VERSION) return more === undefined ? String(value) : undefined;
  // Of a later version, only these fields and this flag are known.
  const sampled = Number.parseInt(flags, 16) & SAMPLED;
  return `${VERSION}-${trace}-${parent}-0${sampled}`;
}
