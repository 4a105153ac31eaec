/**
 * Any character that UTF-8 can encode, as the unit of `fc.string`. The unit `binary` of fast-check is the same, but has
 * a table of all characters, which takes a second to make in each process.
 */
import fc from 'fast-check';

const FIRST_SURROGATE = 0xd800;
const SURROGATE_COUNT = 0x800;
const COUNT = 0x11_0000 - SURROGATE_COUNT;
/** Small numbers are drawn more often, so they are the usual characters. */
const FIRST = ' '.charCodeAt(0);

export const codePoint = fc.nat(COUNT - 1).map(
  (number) => {
    const place = (number + FIRST) % COUNT;
    return String.fromCodePoint(place < FIRST_SURROGATE ? place : place + SURROGATE_COUNT);
  },
  // With this, fast-check also draws texts such as `__proto__`.
  (text) => {
    const code = typeof text === 'string' ? text.codePointAt(0) : undefined;
    if (code === undefined || String.fromCodePoint(code) !== text) throw new Error('not one character');
    const place = code < FIRST_SURROGATE ? code : code - SURROGATE_COUNT;
    return (place - FIRST + COUNT) % COUNT;
  },
);
