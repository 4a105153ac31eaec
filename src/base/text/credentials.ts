/**
 * Says what a credential is. polarisd/code/_credentials.py is the counterpart.
 *
 * A rerun may keep its answers after a credential was renewed, so a value that is mistaken for one hides a change. The
 * test is therefore as strict as the place of the value allows.
 */

/**
 * Where a value was found:
 * - `code`: in a variable or a field of the user's program. The value is then masked in every text, so it must be one
 *   that no text contains by chance.
 * - `setting`: in an environment variable, or in a field of a library's client.
 * - `request`: in a header or a query parameter. It counts as renewed only after the service has rejected it.
 */
export type Place = 'code' | 'setting' | 'request';

/**
 * The ends of the names of credentials, such as `DB_PASSWORD`, `clientSecret` and `X-Api-Key`, with their places. Stored
 * digests omit these values, so a change of this table needs a migration.
 */
const NAME_ENDS: readonly (readonly [pattern: string, ...places: Place[]])[] = [
  ['password|secret|token|authorization|cookie|(?:api|access)[_-]?key', 'code', 'setting', 'request'],
  ['passwd|(?:secret|private)[_-]?key', 'code', 'setting'],
  ['subscription[_-]?key', 'code', 'request'],
  ['account[_-]?key', 'setting', 'request'],
  ['(?:api|access|secret|private|subscription)[_-]?key[_-]?id', 'code'],
  ['pass|passphrase|pwd', 'setting'],
  ['^key|^sig|auth|signature|credentials?|(?:functions|auth|app)[_-]?key', 'request'],
];
/** A cursor selects a page of data, and `PWD` alone is the working directory. */
const OTHER_NAME = /(?:(?:page|next|continuation)[_-]?token|^pwd|oldpwd|(?:by|com|sur)pass)$/i;
/** A program passes these cursors from one request to the next. */
const PROGRAM_CURSOR = /(?:sync|resume)[_-]?token$/i;
const NAMES = { code: namesIn('code'), setting: namesIn('setting'), request: namesIn('request') };
const PASSWORD_LENGTH_MIN = 8;
const TOKEN_LENGTH_MIN = 16;
/** Matches one word that is no address, no path, and no special token of a model, such as `<|end_of_text|>`. */
const WORD = /^(?!0x|[<[]|\.*\/|\w+:\/\/)\S+$/;
const SCHEME = /^(?:Bearer|Basic|Token) /i;
/** Payment and mail services put the mode into the prefix of a key, as in `sk_test_…` and `live_…`. */
const MODE = /(?<![A-Za-z\d])([Tt][Ee][Ss][Tt]|live)[_-][A-Za-z\d]{12}/g;
/** Stands for `test` in another letter case. A stored record may lack it, so its appearance is no change. */
const CAPITAL_TEST = 'TEST';
/** The mode of a credential that has none in its prefix. */
export const NO_MODE = 'none';

/** @param name the variable, field, header or parameter that holds the value */
export function isCredential(name: string, value: string, place: Place): boolean {
  if (!hasCredentialName(name, place) || (place !== 'request' && PROGRAM_CURSOR.test(name))) return false;
  // A model has tokens too, so that name alone makes no credential.
  if (place === 'setting' && /token$/i.test(name)) {
    const token = value.replace(SCHEME, '');
    if (isRandom(token)) return token.length >= PASSWORD_LENGTH_MIN;
    return token.length >= TOKEN_LENGTH_MIN && WORD.test(token) && /[a-z][A-Z]/.test(token);
  }
  const lengthMin = /passw(?:or)?d$/i.test(name) ? PASSWORD_LENGTH_MIN : TOKEN_LENGTH_MIN;
  return place !== 'code' || (value.length >= lengthMin && isRandom(value));
}

/** Whether a value under this name may be a credential. */
export function hasCredentialName(name: string, place: Place): boolean {
  return NAMES[place].test(name) && !OTHER_NAME.test(name);
}

/** Whether the name is that of a credential in any place. This test suits a value that must not be disclosed. */
export function mayNameCredential(name: string): boolean {
  return (['code', 'setting', 'request'] as const).some((place) => hasCredentialName(name, place));
}

/** Whether the text is one word with letters and digits. */
export function isRandom(text: string): boolean {
  return WORD.test(text) && /\d/.test(text) && /[A-Za-z]/.test(text);
}

/** Returns the modes of the keys in a text, such as `live test`, or '' for a text without such a key. */
export function keyModeOf(text: string): string {
  const modes = Array.from(text.matchAll(MODE), ([, mode]) =>
    mode === 'test' || mode === 'live' ? mode : CAPITAL_TEST,
  );
  return [...new Set(modes)].sort().join(' ');
}

/**
 * Whether a key has changed its mode. That is no renewal, since its effects land in another account.
 * @param former a result of `keyModeOf`, or NO_MODE, like `present`
 */
export function isOtherMode(former: string, present: string): boolean {
  const [wasTest, isTest] = [former, present].map((modes) => /test/i.test(modes));
  if (wasTest && !isTest) return true;
  if (isTest && former.includes('live') && !present.includes('live')) return true;
  const [before, now] = [former, present].map((modes) => modes.match(/live|test/g)?.join() ?? '');
  return before !== '' && now !== '' && before !== now;
}

/** Returns the source of a pattern that matches the ends of the names of credentials. */
export function credentialNameEnds(place: Place): string {
  return NAME_ENDS.flatMap(([pattern, ...places]) => (places.includes(place) ? pattern : [])).join('|');
}

function namesIn(place: Place): RegExp {
  return new RegExp(`(?:${credentialNameEnds(place)})$`, 'i');
}
