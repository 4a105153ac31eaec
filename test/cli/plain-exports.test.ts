import { expect, test } from 'vitest';
import { withPlainExports } from '../../bin/plain-exports.ts';

interface Exported {
  readonly total: number;
  readonly change: () => void;
}

function exportsOf(code: string): Exported {
  const module = { exports: {} };
  new Function('module', withPlainExports(`${code}\nexport {\n  count as total,\n  change\n};\n`))(module);
  return module.exports as Exported;
}

test('constants and functions are exported without getters', () => {
  const properties = Object.getOwnPropertyDescriptors(exportsOf('var count = 1;\nfunction change() {}'));
  expect(properties).toMatchObject({ total: { value: 1 }, change: { value: expect.any(Function) } });
});

test.each([
  ['var count = 1;', 'count = 2'],
  ['var count = 1;', 'count += 1'],
  ['var count = 1;', 'count++'],
  ['var count = 3;', '--count'],
  ['var count = null;', 'count ??= 2'],
  ['var count;', '[count] = [2]'],
])('after `%s` importers see `%s`', (declaration, change) => {
  const exported = exportsOf(`${declaration}\nfunction change() { ${change}; }`);
  exported.change();
  expect(exported.total).toBe(2);
});
