/**
 * Makes an Arrow row or map throw if job code adds or deletes a key.
 *
 * Their proxies refuse such a change by returning false, which throws only in strict mode. CommonJS, and TypeScript that
 * tsx compiles to it, would lose the change without an error.
 */
import { type Data, MapRow, makeData, Null, type Struct, StructRow } from 'apache-arrow';

type Traps = Required<Pick<ProxyHandler<object>, 'has' | 'set' | 'deleteProperty'>>;

const ADVICE = 'Copy it with .toJSON(), and each object within it too';

export function checkKeys(): void {
  const empty = makeData({ type: new Null() });
  const parent = { children: [empty, empty] } as unknown as Data<Struct>;
  for (const create of [() => new StructRow(parent, 0), () => new MapRow(parent)]) throwRefusals(trapsOf(create));
}

/** apache-arrow exports no handler, so this function takes it from the call of `Proxy` in a constructor. */
function trapsOf(create: () => object): Traps {
  const original = Proxy;
  globalThis.Proxy = new original(original, { construct: (_, [, handler]) => Object.getPrototypeOf(handler) });
  try {
    return create() as Traps;
  } finally {
    globalThis.Proxy = original;
  }
}

function throwRefusals(traps: Traps): void {
  const { has, set } = traps;
  traps.set = (row, key, value, receiver) => {
    if (set(row, key, value, receiver)) return true;
    throw new TypeError(`cannot add "${String(key)}": an object in an Arrow batch takes no new keys. ${ADVICE}`);
  };
  traps.deleteProperty = (row, key) => {
    if (!has(row, key)) return true;
    throw new TypeError(`cannot delete "${String(key)}": an object in an Arrow batch keeps its keys. ${ADVICE}`);
  };
}
