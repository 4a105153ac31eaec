/**
 * A row describes one command of the log: its number, the protocol version that brought it, its fields, and how it is audited.
 * Its type, its bytes and its place in a namespace follow from that.
 */
import { type AuditAction, SINCE } from '../../base/protocol.ts';
import { mapped, natural, nullable, optional, type Shape, type Struct, since, struct } from '../../base/shapes.ts';
import { requester } from '../codec/log-shapes.ts';
import type { Requester } from '../model/requester.ts';

/** The time of the cluster in epoch ms (leader/leader-clock.ts). */
export const at = natural;
/** Who asked for the change, for the audit log. Absent: the cluster itself, or an old member would not understand it. */
export const by = since(SINCE.audit, optional(struct<Requester>(requester)), undefined);

type Shapes = { readonly [name: string]: Shape<unknown> };
/** The fields in the order of their encoding, or a struct that maps them. */
type Layout = Shapes | Struct<object>;

type ValueOf<S> = S extends Shape<infer T> ? T : never;
type Absent<F> = { [N in keyof F]: undefined extends ValueOf<F[N]> ? N : never }[keyof F];
/** What a command with this layout has besides its kind. A field may be absent if its shape is `optional`. */
export type Values<F> =
  F extends Struct<infer T>
    ? T
    : { readonly [N in keyof F as Exclude<N, Absent<F>>]: ValueOf<F[N]> } & {
        readonly [N in keyof F as Extract<N, Absent<F>>]?: Exclude<ValueOf<F[N]>, undefined>;
      };

/** The action and the object of the audit record. */
type Audit<T> = (command: T) => readonly [AuditAction, string];
type TextField<T> = { [N in keyof T]-?: T[N] extends string ? N : never }[keyof T];

/**
 * What a client of a namespace changes: the job whose id is in this field, which the namespace must have; what has the name
 * in this field, within the namespace; or the cluster.
 */
export type Scope<N = string> = { readonly job: N } | { readonly name: N } | 'cluster';

export interface Row<F> {
  /** In the log. It is never used again. */
  readonly number: number;
  /** Absent: 1. */
  readonly since?: number;
  readonly fields: F;
}

/** A command with the field `by` is audited, and no other. */
type Audited<T> = 'by' extends keyof T ? { readonly audit: Audit<T> } : { readonly audit?: never };

/** A command that the leader proposes itself. */
export function command<F extends Layout>(row: Row<F> & Audited<Values<F>>): Row<F> & Audited<Values<F>> {
  return row;
}

export interface ClientRow<F> extends Row<F> {
  readonly scope: Scope<TextField<Values<F>>>;
  /** Null: not recorded. */
  readonly audit: 'by' extends keyof Values<F> ? Audit<Values<F>> : null;
}

/** A command that routes, or the housekeeping of blobs, propose through `NodeApi.change`. */
export function clientCommand<F extends Layout>(row: ClientRow<F>): ClientRow<F> {
  return row;
}

/** By kind, the commands of a table of rows. */
export type CommandsOf<Rows> = {
  readonly [K in keyof Rows]: Rows[K] extends Row<infer F> ? { readonly kind: K } & Values<F> : never;
};

/** A new value, which may be null; absent: the value stays. */
export function changed<T>(shape: Shape<T>): Shape<T | undefined> {
  return mapped<T | undefined, { readonly value: T } | null>(
    nullable(struct<{ readonly value: T }>({ value: shape })),
    {
      store: (value) => (value === undefined ? null : { value }),
      load: (stored) => stored?.value,
    },
  );
}

type WithChanges<T, N extends keyof T> = Omit<T, N> & { readonly changes: Pick<T, N> };

/** The named fields are stored among the others, and the command has those that are present in its field `changes`. */
export function withChanges<F extends Shapes, N extends keyof Values<F> & string>(
  names: readonly N[],
  fields: F,
): Struct<WithChanges<Values<F>, N>> {
  type Flat = Record<string, unknown>;
  return mapped<WithChanges<Values<F>, N>, Flat>(struct<Flat>(fields), {
    store: ({ changes, ...others }) => ({ ...others, ...changes }),
    load(stored) {
      const present = Object.entries(stored).filter(([, value]) => value !== undefined);
      const part = (isChange: boolean): Flat =>
        Object.fromEntries(present.filter(([name]) => names.some((one) => one === name) === isChange));
      // The compiler cannot follow a split by names.
      return { ...part(false), changes: part(true) } as WithChanges<Values<F>, N>;
    },
  });
}
