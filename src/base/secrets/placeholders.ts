/**
 * `{secret.NAME}` in a text whose other characters have no meaning: a variable of a program, a password, a header of a
 * hook.
 */

const PLACEHOLDER = /\{secret\.([^{}]+)\}/g;
const ADVICE = 'Only {secret.NAME} in a value of env is replaced: docs/cluster/access.md#secrets';

/** The names in order, with repetitions. */
export function secretNames(text: string): readonly string[] {
  return Array.from(text.matchAll(PLACEHOLDER), ([, name = '']) => name);
}

/** Replaces the placeholders in one pass, so a value that looks like a placeholder stays as it is. */
export function withSecrets(text: string, secretOf: (name: string) => string): string {
  return text.replace(PLACEHOLDER, (_, name: string) => secretOf(name));
}

/**
 * Matches a placeholder even if misspelled, as in `{secrets.NAME}`. After `$`, the braces belong to a script's
 * language.
 */
const LOOKS_LIKE_PLACEHOLDER = /(?<!\$)\{ ?secrets?[.:][\w.-]{1,256} ?\}/i;

/** Warns about placeholders that the program of `exec` would get as literal text. The metadata need not be valid. */
export function programPlaceholderWarnings(metadata: unknown): readonly string[] {
  const { env, ...others }: Readonly<Record<string, unknown>> = Object(metadata);
  const variables = Object.values(Object(env)).map((value) =>
    typeof value === 'string' ? withSecrets(value, () => '') : '',
  );
  return Object.entries({ ...others, env: variables })
    .filter(([, value]) => LOOKS_LIKE_PLACEHOLDER.test(JSON.stringify(value) ?? ''))
    .map(([field]) => `metadata.${field} seems to name a secret, but the program gets that text as it is. ${ADVICE}`);
}
