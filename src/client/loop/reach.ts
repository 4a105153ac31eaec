/**
 * Reach: follows a function through the user's own functions and classes to the values that it reads. Code is the
 * user's own unless it is in `node_modules` or a part of Node.js. polarisd/code/_reach.py is the counterpart.
 */
import { EventEmitter } from 'node:events';
import { closureOf, isOfLibrary, privateFieldsOf, sourceOf, wordsOf } from './closure.ts';
import { Digester, fieldsOf, isPlainObject, type View } from './digests.ts';
import { contentOf } from './library-values.ts';

/** Limit on inspector requests. Each function and each instance with private fields needs one, of about 1 ms. */
const INSPECTIONS_MAX = 200;
/** Digests of fields stop at this depth and number. A message then names the object that contains the field. */
const FIELD_DEPTH = 2;
const FIELDS_MAX = 300;
/** Matches a key that a message may show. Any other key is data, and may be a secret. */
const FIELD_NAME = /^(?!.*[A-Za-z\d]{20})[A-Za-z_][\w-]{0,63}$/;
/** Matches a string literal or an escape, which are captured, or else whitespace and comments. */
const TEXT_OR_COMMENT =
  /("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\[\s\S]|[^`\\])*`|\\.)|(?:\s|\/\/.*|\/\*[\s\S]*?\*\/)+/g;

export function withoutComments(source: string): string {
  return source.replace(TEXT_OR_COMMENT, (_, kept?: string) => kept ?? ' ').trim();
}

interface Field {
  readonly owner: object;
  readonly name: string;
}

export class Reach {
  /** The variables of the function itself. */
  readonly bound: ReadonlyMap<string, unknown>;
  /** The variables of the mapper and of the functions that it reaches. A duplicate name gets a number. */
  readonly variables = new Map<string, { readonly value: unknown; readonly digest: string }>();
  /** The objects of libraries, which no digest describes. */
  readonly objects: Set<object>;
  /** The string literals of the reached functions, and the strings in their variables. */
  readonly texts = new Set<string>();
  /** The identifiers and other words in these functions. */
  readonly words = new Set<string>();
  readonly sources: string[] = [];
  readonly #pending: ReadonlyMap<string, unknown>[] = [];
  /** Each of the `texts` with the field that has it, or with null for a literal or a variable. */
  readonly #origins: (readonly [text: string, field: Field | null])[] = [];
  readonly #entered = new Set<object>();
  /** What stands for each function and instance, so that a further digest needs no inspection. */
  readonly #parts = new Map<object, unknown>();
  readonly #digester = new Digester((value) => this.#parts.set(value, this.#partsOf(value)).get(value));
  #inspections = 0;

  /** @param further additional variables that are in no scope, such as `this` */
  constructor(mapper: object, further: ReadonlyMap<string, unknown> = new Map()) {
    const isOwn = this.#enter(mapper);
    this.bound = this.#pending[0] ?? new Map();
    this.#pending.push(further);
    const digester = this.#digester;
    for (const variables of this.#pending) {
      for (const [name, value] of variables) {
        if (typeof value === 'function') this.#enter(value);
        this.#addTexts(value);
        const known = this.variables.get(name);
        if (known !== undefined && Object.is(known.value, value)) continue;
        const unique = known === undefined ? name : `${name}#${this.variables.size}`;
        const line = digester.line(value);
        // A client that is created on demand may not exist yet, if the calls before this one were replayed.
        const isClient = value === null || value === undefined || digester.opaque.has(value);
        this.variables.set(unique, { value, digest: isClient ? '' : line });
      }
    }
    this.objects = digester.opaque;
    if (!isOwn || wordsOf(mapper).has('this')) this.objects.add(mapper);
  }

  /** Returns the `texts` that are literals, variables, or in a field that passes the test. */
  textsIn(isRead: (field: Field) => boolean): string[] {
    return this.#origins.flatMap(([text, field]) => (field === null || isRead(field) ? text : []));
  }

  /** Returns the digests of the variables as the view shows them. */
  digestsIn(view: View): Map<string, string> {
    const partsOf = (instance: object): unknown => {
      const parts = this.#parts.get(instance);
      // The parts do not pair names with values, so the mask learns the credentials from the fields.
      if (Array.isArray(parts) && !isPlainObject(instance))
        for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(instance)))
          if (typeof value === 'string') view.mask?.(value, name);
      return parts;
    };
    const digester = this.#digester.withView(partsOf, {
      ...view,
      // The classes have the code of the methods.
      fieldsOf: (owner) => view.fieldsOf(owner)?.concat(isPlainObject(owner) ? [] : this.#classesOf(owner)),
    });
    return new Map(
      Array.from(this.variables, ([name, { value, digest }]) => [name, digest && digester.line({ [name]: value })]),
    );
  }

  /** Returns the `fields` of the protocol. A client has no digest, since it may be created on demand. */
  fieldDigests(): Record<string, string> {
    const digests: Record<string, string> = {};
    const pending = Array.from(this.variables, ([name, { value }]) => ({ name, value, depth: 0 }));
    for (const { name, value, depth } of pending) {
      if ((value ?? null) === null || typeof value === 'function' || this.objects.has(value as object)) continue;
      const keys = depth < FIELD_DEPTH ? this.#keysOf(value) : [];
      if (keys.length === 0 || pending.length + keys.length > FIELDS_MAX) digests[name] = this.#digester.line(value);
      else
        for (const key of keys) {
          const field = Object.getOwnPropertyDescriptor(value, key)?.value;
          pending.push({ name: `${name}.${key}`, value: field, depth: depth + 1 });
        }
    }
    return digests;
  }

  /** Returns the fields of an instance of the user's own classes, or null. */
  fieldsOf(instance: object): unknown[] | null {
    const types = this.#classesOf(instance);
    if (types.length === 0) return null;
    const hasPrivate = types.some((type) => sourceOf(type).includes('.#')) && this.#inspections++ < INSPECTIONS_MAX;
    return [...types, ...fieldsOf(instance), ...((hasPrivate && privateFieldsOf(instance)?.values()) || [])];
  }

  /** Returns the keys of a record or of an instance of the user's classes, unless they would not show all its data. */
  #keysOf(value: unknown): string[] {
    if (typeof value !== 'object' || value === null || Symbol.toStringTag in value || Array.isArray(value)) return [];
    const types = isPlainObject(value) ? null : this.#classesOf(value);
    if (types?.length === 0 || types?.some((type) => sourceOf(type).includes('.#'))) return [];
    const keys = Object.keys(value);
    return keys.every((key) => FIELD_NAME.test(key)) ? keys : [];
  }

  #classesOf(instance: object): object[] {
    const types: object[] = [];
    for (let type = instance.constructor; typeof type === 'function' && this.#enter(type); ) {
      types.push(type);
      type = Object.getPrototypeOf(type);
    }
    return types;
  }

  /** Returns whether the function is the user's own, and adds its variables if it is. */
  #enter(target: object): boolean {
    if (this.#entered.has(target)) return true;
    if (isOfLibrary(target) || this.#inspections++ >= INSPECTIONS_MAX) return false;
    const closure = closureOf(target);
    if (closure === null) return false;
    this.#entered.add(target);
    this.#pending.push(closure.variables);
    this.sources.push(sourceOf(target));
    for (const word of wordsOf(target)) this.words.add(word);
    for (const [, text] of sourceOf(target).matchAll(TEXT_OR_COMMENT)) {
      // Cut a template literal back to the folder before its first placeholder.
      const literal = text?.slice(1, -1).replace(/[^/]*\$\{[\s\S]*/, '');
      if (literal !== undefined) this.#addText(literal, null);
    }
    return true;
  }

  /** Collects a string, or an object's string fields that the functions name, since settings are often kept there. */
  #addTexts(value: unknown): void {
    if (typeof value === 'string') this.#addText(value, null);
    if (typeof value !== 'object' || value === null) return;
    for (const name of this.words) {
      const text: unknown = Object.getOwnPropertyDescriptor(value, name)?.value;
      if (typeof text === 'string') this.#addText(text, { owner: value, name });
    }
  }

  #addText(text: string, field: Field | null): void {
    this.texts.add(text);
    this.#origins.push([text, field]);
  }

  #partsOf(value: object): unknown {
    if (typeof value === 'function') {
      if (this.words.has(value.name)) this.#enter(value);
      return withoutComments(sourceOf(value));
    }
    // Follow the listeners of an emitter, since emitting an event calls them.
    for (const name of value instanceof EventEmitter ? value.eventNames() : []) {
      for (const listener of (value as EventEmitter).listeners(name)) this.#enter(listener);
    }
    // For a module, include only the exports that the functions name.
    if (isPlainObject(value))
      return [...this.words].filter((word) => Object.hasOwn(value, word)).map((word) => Reflect.get(value, word));
    return value instanceof URL ? value.href : (this.fieldsOf(value) ?? contentOf(value));
  }
}
