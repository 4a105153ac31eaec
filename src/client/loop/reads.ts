/**
 * Reads: finds the objects of which a mapper reads only some fields. polarisd/code/_reads.py is the counterpart.
 *
 * The search reads source text, so a name in a comment or a string counts as a use.
 *
 * Invariants:
 * - An object counts whole if any reached code uses it other than by naming a field, as by passing it on.
 * - If code that cannot be followed may reach such an object, all objects count whole.
 */
import { types } from 'node:util';
import { orNull } from '../../base/failures/or-null.ts';
import { closureOf, isOfLibrary, privateFieldsOf, sourceOf, wordsOf } from './closure.ts';
import { isPlainObject } from './digests.ts';

/** Limit on inspector requests, of about 1 ms each. */
const INSPECTIONS_MAX = 200;
/** Limit on the objects that are searched for further references, which takes about 20 ms. */
const SEARCHED_MAX = 20_000;
/** Matches a variable, the fields that follow it, and the operator if the last of them is assigned. */
const ACCESS =
  /(?<![\p{ID_Continue}$#]|[^.]\.)([\p{ID_Start}$_][\p{ID_Continue}$]*)((?:\??\.#?[\p{ID_Start}$_][\p{ID_Continue}$]*)*)(\s*(?:\?\?|\|\|)?=(?![=>]))?/gu;

export interface PartlyRead {
  readonly named: Set<string>;
  /** The named fields that the code assigns. */
  readonly assigned: Set<string>;
  /** The variables and fields through which the code reaches the object. */
  readonly aliases: Set<string>;
}

export type Reads = ReadonlyMap<object, PartlyRead>;

/** @param self the mapper's `this`, if it is known. @param rows may refer to the objects that the mapper reads */
export function readsOf(mapper: object, rows: readonly unknown[], self?: unknown): Reads {
  // Any object may throw when it is inspected, as a module does that is still loading.
  return orNull(() => new Search().run(mapper, rows, self)) ?? new Map();
}

/** Returns the value of a field, which may be private, without calling a getter. */
export function fieldOf(owner: object, name: string): unknown {
  return name.startsWith('#') ? privateFieldsOf(owner)?.get(name) : Object.getOwnPropertyDescriptor(owner, name)?.value;
}

class Search {
  readonly #partlyRead = new Map<object, PartlyRead>();
  /** The values that count whole. It is also the queue of the search. */
  readonly #whole = new Set<object>();
  /** For each function, the values of `this` with which it was followed. */
  readonly #entered = new Map<object, Set<unknown>>();
  readonly #closures = new Map<object, ReturnType<typeof closureOf>>();
  #inspections = 0;
  #isComplete = true;

  run(mapper: object, rows: readonly unknown[], self: unknown): Reads {
    this.#enter(mapper, self);
    if (this.#closureOf(mapper) === null) return new Map();
    for (const row of rows) this.#add(row);
    for (const value of this.#whole) {
      if (!this.#isComplete || this.#whole.size > SEARCHED_MAX) return new Map();
      this.#search(value);
    }
    return new Map([...this.#partlyRead].filter(([owner]) => this.#isComplete && !this.#whole.has(owner)));
  }

  #add(value: unknown): void {
    if (Object(value) === value && !ArrayBuffer.isView(value)) this.#whole.add(value as object);
  }

  #search(value: object): void {
    if (types.isProxy(value)) this.#isComplete = false;
    else if (Array.isArray(value) || types.isSet(value)) for (const item of value) this.#add(item);
    else if (types.isMap(value)) for (const item of [...value.keys(), ...value.values()]) this.#add(item);
    else if (typeof value !== 'function') this.#searchFields(value);
    else if (this.#closureOf(value) !== null) {
      // A class or a `function` gets its `this` from its caller, for which that object counts whole.
      this.#enter(value, Object.hasOwn(value, 'prototype') ? null : undefined);
      for (const part of [Object.getPrototypeOf(value), ...Object.values(value)]) this.#add(part);
    }
  }

  #searchFields(owner: object): void {
    const classes = this.#classesOf(owner);
    const descriptors = Object.values(Object.getOwnPropertyDescriptors(owner));
    const hasPrivate = classes.some((type) => sourceOf(type).includes('.#')) && this.#mayInspect();
    const hidden = (hasPrivate && privateFieldsOf(owner)?.values()) || [];
    for (const part of [...classes, ...hidden, ...descriptors.map(({ value, get }) => get ?? value)]) {
      if (!this.#isMethodOf(owner, part)) this.#add(part);
    }
  }

  /** Follows the variables of a function. @param self undefined if its `this` is unknown */
  #enter(target: object, self: unknown): void {
    const selves = this.#entered.get(target) ?? new Set();
    const variables = this.#closureOf(target)?.variables;
    if (variables === undefined || selves.has(self)) return;
    this.#entered.set(target, selves.add(self));
    // Only a bound function has a variable of this name.
    if (variables.has('this')) {
      const [inner, owner] = [variables.get('target') as object, variables.get('this')];
      this.#add(variables.get('arguments'));
      if (this.#isMethodOf(Object(owner), inner)) this.#enter(inner, owner);
      else this.#add([inner, owner]);
      return;
    }
    for (const [, name = '', fields = '', operator] of sourceOf(target).matchAll(ACCESS)) {
      const isSelf = name === 'this' || name === 'super';
      if (name === 'eval' || name === 'globalThis' || (isSelf && self === undefined)) this.#isComplete = false;
      const path = name === 'super' ? [] : fields.split(/\??\./).slice(1);
      this.#follow(isSelf ? self : variables.get(name), name, path, operator !== undefined);
    }
  }

  #follow(value: unknown, alias: string, [name, ...rest]: readonly string[], isAssigned: boolean): void {
    const owner = value as object;
    if (name === undefined || !this.#hasPlainFields(owner)) {
      this.#add(value);
      return;
    }
    const read = this.#partlyRead.get(owner) ?? { named: new Set(), assigned: new Set(), aliases: new Set() };
    this.#partlyRead.set(owner, read);
    read.aliases.add(alias);
    read.named.add(name);
    if (isAssigned && rest.length === 0) read.assigned.add(name);
    const descriptor = this.#descriptorOf(owner, name);
    const field = descriptor?.get ?? descriptor?.value;
    if (descriptor === null || descriptor.set !== undefined) this.#add(owner);
    else if (typeof field !== 'function') this.#follow(field, name, rest, isAssigned);
    else if (this.#isMethodOf(owner, field)) this.#enter(field, owner);
    else if (!Object.hasOwn(owner, name) || this.#mayUseThis(field)) this.#add(owner);
    else this.#add(field);
  }

  /** Whether the function may use `this`. A native function always may, since its source is hidden. */
  #mayUseThis(target: object): boolean {
    const words = wordsOf(target);
    return words.has('this') || words.has('super') || words.has('native');
  }

  /** Returns null for a private method or accessor, which the inspector does not list. */
  #descriptorOf(owner: object, name: string): PropertyDescriptor | null {
    if (name.startsWith('#')) {
      const fields = this.#mayInspect() ? privateFieldsOf(owner) : null;
      return fields?.has(name) ? { value: fields.get(name) } : null;
    }
    for (let holder: object | null = owner; holder !== null; holder = Object.getPrototypeOf(holder)) {
      const descriptor = Object.getOwnPropertyDescriptor(holder, name);
      if (descriptor !== undefined) return descriptor;
    }
    return {};
  }

  /** Whether the value is a method in the prototypes of the user's own classes. */
  #isMethodOf(owner: object, value: unknown): boolean {
    if (typeof value !== 'function') return false;
    return this.#classesOf(owner).some((type) => {
      const descriptor = Object.getOwnPropertyDescriptor(
        Reflect.get(type, 'prototype'),
        value.name.replace('get ', ''),
      );
      return (descriptor?.get ?? descriptor?.value) === value && this.#closureOf(value) !== null;
    });
  }

  #hasPlainFields(value: unknown): boolean {
    if (typeof value !== 'object' || value === null || types.isProxy(value)) return false;
    return isPlainObject(value) || Object.getPrototypeOf(this.#classesOf(value).at(-1) ?? {}) === Function.prototype;
  }

  /** Returns the class of an instance and its bases, as far as they are the user's own. */
  #classesOf(instance: object): object[] {
    const classes: object[] = [];
    let type = Object.getPrototypeOf(instance)?.constructor;
    for (; type?.prototype !== undefined && this.#closureOf(type) !== null; type = Object.getPrototypeOf(type))
      classes.push(type);
    return classes;
  }

  /** Returns null for a function of a library. */
  #closureOf(target: object): ReturnType<typeof closureOf> {
    if (!this.#closures.has(target) && !isOfLibrary(target) && this.#mayInspect())
      this.#closures.set(target, closureOf(target));
    return this.#closures.get(target) ?? null;
  }

  #mayInspect(): boolean {
    this.#isComplete &&= this.#inspections++ < INSPECTIONS_MAX;
    return this.#isComplete;
  }
}
