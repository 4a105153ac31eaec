/** Every client command of the table is confined to the namespace of its client. */
import { expect, test } from 'vitest';
import { NamespaceApi } from '../../../src/protocol/interfaces/namespace-api.ts';
import type { Result } from '../../../src/protocol/interfaces/node-api.ts';
import type { Scope } from '../../../src/state/commands/row.ts';
import { type Change, COMMANDS } from '../../../src/state/commands/table.ts';
import { FakeNode, ID_1 } from '../../http/fake-node.ts';

const scopes = Object.entries(COMMANDS).flatMap(([kind, row]): [string, Scope][] =>
  'scope' in row ? [[kind, row.scope]] : [],
);

/** What reaches a node with one job of `default`, and what the client is told instead. */
function changeIn(namespace: string, change: object) {
  const node = new FakeNode();
  node.pen.submit({ id: ID_1 });
  const proposed: Change[] = [];
  const answers: Result<unknown>[] = [];
  node.change = (passed) => void proposed.push(passed);
  new NamespaceApi(node, namespace).change(change as Change, (result) => answers.push(result));
  return { proposed, answers };
}

test('only commands of the whole cluster pass unchecked', () => {
  const unchecked = scopes.filter(([, scope]) => scope === 'cluster').map(([kind]) => kind);
  expect(unchecked).toEqual([
    'forget-type',
    'condemn',
    'shrink-state',
    'put-token',
    'revoke-token',
    'put-namespace',
    'drop-namespace',
    'set-limits',
  ]);
});

test.each(scopes.flatMap(([kind, scope]) => (scope !== 'cluster' && 'job' in scope ? [[kind, scope.job]] : [])))(
  '%s finds no job of another namespace',
  (kind, field) => {
    const change = { kind, [field]: ID_1 };
    expect(changeIn('default', change)).toEqual({ proposed: [change], answers: [] });
    expect(changeIn('team', change)).toMatchObject({ proposed: [], answers: [{ error: { code: 'JOB_NOT_FOUND' } }] });
  },
);

test.each(scopes.flatMap(([kind, scope]) => (scope !== 'cluster' && 'name' in scope ? [[kind, scope.name]] : [])))(
  '%s changes the name within the namespace',
  (kind, field) => {
    expect(changeIn('team', { kind, [field]: 'orders' }).proposed).toEqual([{ kind, [field]: 'team/orders' }]);
  },
);
