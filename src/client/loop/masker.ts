/**
 * Masker: replaces the values that differ between invocations of a script: credentials, and the ids and folders that a
 * scheduler assigns. polarisd/code/_masker.py has the same rules.
 *
 * What is masked is not compared, so these rules are stricter than those that hide passwords in messages. A name alone
 * makes no credential, since `pad_token: '<pad>'` is a setting.
 */

/** The environment variables that the system or a scheduler sets for each invocation of a script. */
export const ASSIGNED: readonly string[] = [
  'SLURM_JOB_ID',
  'SLURM_JOBID',
  'SLURM_ARRAY_JOB_ID',
  'SLURM_TMPDIR',
  'PBS_JOBID',
  'LSB_JOBID',
  'INVOCATION_ID',
  'TMPDIR',
];
/** A longer text is data, and is not searched. */
export const TEXT_LENGTH_MAX = 10_000;
/** Each text is searched for each credential. Further ones are data, such as the tokens of all users. */
const CREDENTIALS_MAX = 100;
export const MASK = '<credential>';
const NAME =
  /(?:token|secret|authorization|cookie|(?:api|access|secret|private|subscription)[_-]?key(?:[_-]?id)?|(passw(?:or)?d))$/i;
const CURSOR = /(?:page|next|continuation|sync|resume)[_-]?token$/i;
/** Matches one word with letters and digits that is no address or path. */
const RANDOM = /^(?!0x|\.*\/|\w+:\/\/)(?=.*\d)(?=.*[A-Za-z])\S+$/;
const FORMS =
  /\b(?:Bearer|Basic|[Tt]oken) ([\w.~+/=-]{16,})|:\/\/[^\s:/@]*:([^\s/@]{8,})@|\b((?:sk[_-]|eyJ)[\w.-]{20,})/g;
const PARAMETER = /(?<![\w-])([\w-]+)=([^\s&;]+)/g;

type Environment = Readonly<Record<string, string | undefined>>;

/** The longest value comes first, since a folder may contain the id. */
export function assignedVariables(environment: Environment): (readonly [variable: string, value: string])[] {
  // PBS appends the index of an array to the id, in brackets.
  return ASSIGNED.map((name) => [name, environment[name]?.replace(/\[.*|\/+$/, '') ?? ''] as const)
    .filter(([, value]) => value !== '')
    .sort(([, one], [, other]) => other.length - one.length);
}

export class Masker {
  /** `folder`, `credentials` and `assigned` hold the values that were replaced. */
  folder: string | null = null;
  readonly credentials = new Set<string>();
  readonly assigned: Record<string, string> = {};
  readonly #known: Set<string>;
  /** The working directory is replaced at the start of paths, since it may move. */
  readonly #folder = process.cwd();
  readonly #assigned: readonly (readonly [variable: string, value: string])[];

  /** @param known credentials that another masker has found */
  constructor(environment: Environment = process.env, known: readonly string[] = []) {
    const ofVariables = Object.entries(environment).flatMap(([name, value = '']) => credentialsIn(name, value));
    this.#known = new Set([...known, ...ofVariables]);
    this.#assigned = assignedVariables(environment);
  }

  /** @param name the variable, field or key that holds the text */
  mask(text: string, name = ''): string {
    if (text.length > TEXT_LENGTH_MAX) return text;
    if (this.#known.size < CREDENTIALS_MAX) this.#learn(text, name);
    let masked = this.#withoutFolder(this.withoutCredentials(text));
    for (const [variable, value] of this.#assigned) {
      masked = masked.replaceAll(value, (_, at: number, whole: string) => {
        if (/\d/.test(whole.charAt(at - 1) + whole.charAt(at + value.length))) return value;
        this.assigned[variable] = value;
        return `<${variable}>`;
      });
    }
    return masked;
  }

  /** Replaces the credentials that are known so far, in a text of any length. */
  withoutCredentials(text: string): string {
    const found = [...this.#known].filter((one) => text.includes(one)).sort((one, other) => other.length - one.length);
    for (const credential of found) this.credentials.add(credential);
    return found.reduce((rest, credential) => rest.replaceAll(credential, MASK), text);
  }

  #withoutFolder(text: string): string {
    const folder = this.#folder;
    if (!`${text}/`.startsWith(`${folder}/`)) return text;
    // A scratch folder may be within the folder.
    if (this.#assigned.some(([, value]) => value.startsWith(folder) && text.startsWith(value))) return text;
    this.folder = folder;
    return `<folder>${text.slice(folder.length)}`;
  }

  #learn(text: string, name: string): void {
    for (const credential of credentialsIn(name, text)) this.#known.add(credential);
    for (const [, ...groups] of text.matchAll(FORMS))
      if (RANDOM.test(groups.join(''))) this.#known.add(groups.join(''));
    for (const [, key = '', value = ''] of text.matchAll(PARAMETER))
      if (isCredential(key, value)) this.#known.add(value);
  }
}

/** Each value of a list such as `user=7; session=…` is judged alone, since the others may name the account. */
function credentialsIn(name: string, text: string): string[] {
  const values = text.includes(';') ? Array.from(text.matchAll(PARAMETER), ([, , value = '']) => value) : [];
  return (values.length > 0 ? values : [text]).filter((value) => isCredential(name, value));
}

function isCredential(name: string, value: string): boolean {
  const found = NAME.exec(name);
  return found !== null && !CURSOR.test(name) && value.length >= (found[1] ? 8 : 16) && RANDOM.test(value);
}
