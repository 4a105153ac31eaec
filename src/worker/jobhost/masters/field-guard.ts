/**
 * Notices a field that one instance of a Master has changed, and that another instance reads.
 *
 * `FieldChanges` compares the first instance before and after a call, and the job stores the names
 * (state/model/prepared-fields.ts). `FieldGuard` watches those fields on the other instance. A read is no loss if the
 * same call then fills the field, as a cache does with `this.db ??= connect()`.
 *
 * Invariant: a guarded field behaves like any other. Private fields cannot be observed.
 */
import { createHash } from 'node:crypto';
import { PREPARED_FIELD_LENGTH_MAX, PREPARED_FIELDS_MAX } from '../../../state/model/prepared-fields.ts';

/** A comparison looks at this many values of a field, and at the sizes of their containers. It also ends a cycle. */
const VALUES_MAX = 10_000;

const identities = new WeakMap<object, number>();
let identityCount = 0;

/** The fields that some calls have changed on one instance. */
export class FieldChanges {
  readonly #master: object;
  readonly #fields = new Set<string>();

  constructor(master: object) {
    this.#master = master;
  }

  get fields(): readonly string[] {
    return [...this.#fields];
  }

  /** @throws if the call has changed more fields than a job can guard */
  async during<T>(method: string, call: () => Promise<T>): Promise<T> {
    const before = new Map(fieldsOf(this.#master).map(([name, value]) => [name, digestOf(value)]));
    const result = await call();
    const changed = fieldsOf(this.#master)
      .filter(([name, value]) => digestOf(value) !== (before.get(name) ?? digestOf(undefined)))
      .map(([name]) => `${method}.${name}`);
    if (changed.length > PREPARED_FIELDS_MAX || changed.some((field) => field.length > PREPARED_FIELD_LENGTH_MAX)) {
      const limit = `more than ${PREPARED_FIELDS_MAX} fields of the Master, or one with too long a name`;
      throw new Error(
        `${method}() sets ${limit}, and the instance that collects has none of them: use local variables`,
      );
    }
    for (const field of changed) this.#fields.add(field);
    return result;
  }
}

interface Guarded {
  /** The method that has changed the field on the other instance. */
  readonly setter: string;
  /** The digest of the value that the constructor has left. */
  readonly initial: string;
  value: unknown;
  isRead: boolean;
}

export class FieldGuard {
  readonly #master: object;
  readonly #guarded = new Map<string, Guarded>();
  #isInCall = false;

  /** Call this on a new instance, before `restore`. */
  constructor(master: object, preparedFields: readonly string[] = []) {
    this.#master = master;
    for (const field of preparedFields) {
      const dot = field.indexOf('.');
      this.#guard(field.slice(dot + 1), field.slice(0, dot));
    }
  }

  /** Ends the guard of the fields that `restore` has changed. It may also set a wrong value again that `state` has saved. */
  restored(): void {
    for (const [name, field] of this.#guarded) if (isChanged(field)) this.#release(name, field);
  }

  /** @throws LostFieldError if the call has read a guarded field, even if it then throws an error of its own */
  async during<T>(method: string, call: () => Promise<T>): Promise<T> {
    if (this.#guarded.size === 0) return call();
    this.#isInCall = true;
    try {
      return await call();
    } finally {
      this.#isInCall = false;
      this.#check(method);
    }
  }

  /** Like `during`, and then ends the guard of all fields. */
  once<T>(method: string, call: () => Promise<T>): Promise<T> {
    return this.during(method, call).finally(() => {
      for (const [name, field] of this.#guarded) this.#release(name, field);
    });
  }

  #check(method: string): void {
    for (const [name, field] of this.#guarded) {
      if (!field.isRead) continue;
      if (typeof field.value === 'object' && isChanged(field)) this.#release(name, field);
      else throw new LostFieldError(lossText(method, name, field.setter));
    }
  }

  #guard(name: string, setter: string): void {
    const own = Object.getOwnPropertyDescriptor(this.#master, name);
    const isPlain = own === undefined ? !(name in this.#master) : own.writable && own.configurable;
    if (!isPlain || !Object.isExtensible(this.#master)) return;
    const field: Guarded = { setter, initial: digestOf(own?.value), value: own?.value, isRead: false };
    this.#guarded.set(name, field);
    Object.defineProperty(this.#master, name, {
      configurable: true,
      enumerable: own?.enumerable ?? false,
      get: () => {
        field.isRead ||= this.#isInCall;
        return field.value;
      },
      set: (value: unknown) => {
        // An update such as `this.offset += n` has used the wrong value. A cache has only found that it is empty.
        const wasEmpty = (field.value ?? false) === false && !Number.isNaN(value);
        const isUpdate = field.isRead && !wasEmpty && typeof value !== 'object';
        field.value = value;
        if (this.#isInCall && !isUpdate) this.#release(name, field);
      },
    });
  }

  #release(name: string, { value }: Guarded): void {
    this.#guarded.delete(name);
    Object.defineProperty(this.#master, name, { value, writable: true, enumerable: true, configurable: true });
  }
}

export class LostFieldError extends Error {}

function lossText(reader: string, name: string, setter: string): string {
  const remedy = setter === 'plan' ? "return it in the plan's `metadata`" : `compute it in ${reader}() again`;
  return `${reader}() reads this.${name}, which ${setter}() has set on another instance: ${remedy}`;
}

function isChanged({ value, initial }: Guarded): boolean {
  return digestOf(value) !== initial;
}

/** Calls no getter. */
function fieldsOf(object: object): (readonly [string, unknown])[] {
  return Object.keys(object).map((name) => [name, Object.getOwnPropertyDescriptor(object, name)?.value]);
}

/** Covers the content of plain data, and only the identity of other objects, since a pool changes with each use. */
function digestOf(root: unknown): string {
  const hash = createHash('sha256');
  const values = [root];
  for (const value of values) {
    if (value === null || (typeof value !== 'object' && typeof value !== 'function')) {
      hash.update(`${typeof value} ${String(value)};`);
      continue;
    }
    const content = contentOf(value);
    if (content === null && !identities.has(value)) identities.set(value, ++identityCount);
    hash.update(content === null ? `#${identities.get(value)};` : `[${content.size};`);
    for (const item of content?.items ?? []) {
      if (values.length >= VALUES_MAX) break;
      values.push(item);
    }
  }
  return hash.digest('hex');
}

function contentOf(value: object): { readonly size: number; readonly items: Iterable<unknown> } | null {
  if (value instanceof Map || value instanceof Set) return { size: value.size, items: value };
  if (value instanceof Date) return { size: value.getTime(), items: [] };
  if (Array.isArray(value) || (ArrayBuffer.isView(value) && Symbol.iterator in value)) {
    const items = value as readonly unknown[];
    return { size: items.length, items };
  }
  if (![Object.prototype, null].includes(Object.getPrototypeOf(value))) return null;
  const items = fieldsOf(value);
  return { size: items.length, items };
}
