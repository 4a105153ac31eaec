/**
 * The settings of a call: the environment variables that its function names, and the fields of its clients.
 *
 * A renewed credential repairs a loop, so it is no difference. But credentials tell apart the calls of a script that
 * works for several accounts. So each digest has two parts: one of the value with masked credentials, and one of the
 * whole value. The masks hide more than credentials, such as a model's `eos_token`, so a third part covers those values.
 */
import { hash } from 'node:crypto';
import { hasCredentialName, isCredential } from '../../base/text/credentials.ts';
import { withoutPasswordFields } from '../../base/text/passwords.ts';
import type { OpenCall } from '../../client/loop/protocol.ts';

export type SettingDigests = { readonly [name: string]: readonly [masked: string, whole: string, hidden?: string] };

/** A longer digest would help to guess a password. */
export const SECRET_DIGITS = 4;

export function settingDigests(settings: OpenCall['settings']): SettingDigests {
  const masked = withoutPasswordFields(settings);
  return Object.fromEntries(
    Object.entries(settings).map(([name, value]) => {
      const digests = [digestOf(masked[name], 8), digestOf(value, SECRET_DIGITS)] as const;
      const hidden = hiddenTexts(name, value);
      return [name, hidden.length === 0 ? digests : [...digests, digestOf(hidden, SECRET_DIGITS + 2)]];
    }),
  );
}

/** Returns the texts that have the name of a credential, and are none. */
function hiddenTexts(name: string, value: unknown): string[] {
  if (typeof value === 'string')
    return hasCredentialName(name, 'setting') && !isCredential(name, value, 'setting') ? [value] : [];
  if (Array.isArray(value)) return value.flatMap((item) => hiddenTexts(name, item));
  return typeof value === 'object' ? Object.entries(value ?? {}).flatMap((field) => hiddenTexts(...field)) : [];
}

function digestOf(value: unknown, digits: number): string {
  return hash('sha256', JSON.stringify(value)).slice(0, digits);
}

interface Configured {
  readonly settings?: SettingDigests;
}

/**
 * Returns the names of the settings that differ. A field that one side lacks counts as equal, since a client may be
 * created on demand. A variable that only one side has differs.
 */
export function differingSettings(
  { settings: one }: Configured,
  { settings: other }: Configured,
  withCredentials = false,
): string[] {
  if (one === undefined || other === undefined) return [];
  return Object.keys({ ...one, ...other }).filter((name) => {
    const [first, second] = [one[name], other[name]];
    if (first === undefined || second === undefined) return name.startsWith('$');
    if (withCredentials) return first[1] !== second[1];
    // A placeholder may give way to a credential, as in a client that logs in on demand.
    return first[0] !== second[0] || (first[2] ?? second[2]) !== (second[2] ?? first[2]);
  });
}
