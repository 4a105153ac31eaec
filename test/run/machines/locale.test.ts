// @module-tag process
/** The time zone and the locale of a worker of `--on`. */
import { expect, test } from 'vitest';
import { adoptLocale, localeBehind, localeOf } from '../../../src/run/machines/locale.ts';

test.each([
  ['ssh gpu1', { TZ: 'JST-9', LANG: 'C' }],
  ['ssh gpu1 env TZ=UTC', { TZ: 'UTC', LANG: 'C' }],
  ['ssh gpu1 env LC_ALL=POSIX', { TZ: 'JST-9', LC_ALL: 'POSIX' }],
])('a worker takes those of the command that its prefix does not set: %s', (prefix, expected) => {
  const env = { TZ: 'UTC', LC_ALL: 'POSIX' };
  expect(adoptLocale(env, localeBehind(prefix, localeOf({ TZ: 'JST-9', LANG: 'C' }, true)))).toBeNull();
  expect(env).toEqual(expected);
});

test('a machine on which either is not installed is refused', () => {
  const zone = { name: 'No/Where', isNeeded: true };
  expect(adoptLocale({}, { zone, language: null })).toContain('lacks the time zone No/Where');
  const language = { variables: { LANG: 'xx_XX.UTF-8' }, isNeeded: true };
  expect(adoptLocale({}, { zone: null, language })).toContain('lacks the locale xx_XX.UTF-8');
});
