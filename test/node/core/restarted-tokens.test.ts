/** A voter checks tokens by its own state, also when it is the first to start again. */
import { expect, test } from 'vitest';
import { PROTOCOL } from '../../../src/base/protocol.ts';
import { tokenId } from '../../../src/state/access/token.ts';
import type { Change } from '../../../src/state/commands/table.ts';
import { tokenOf } from '../../http/access/fixtures.ts';
import { NodeCluster } from './node-cluster.ts';

const VOTERS = ['n1', 'n2', 'n3'];
const token = tokenOf('ann', { role: 'read' });
const id = tokenId(token);
const CHANGES: readonly Change[] = [
  { kind: 'put-token', token: tokenOf('root') },
  { kind: 'put-token', token },
  { kind: 'revoke-token', id },
];

test.each([1, 2, 3])(
  'change %i of the tokens is in the state of each voter that restarts without a quorum',
  (count) => {
    const cluster = new NodeCluster(...VOTERS);
    const tokensOf = (voter: string) => [...(cluster.life(voter).node.replica?.table.tokens() ?? [])];
    for (const voter of VOTERS) cluster.start(voter);
    const { api } = cluster.awaitLeader().node;
    cluster.until(() => api.status().protocol === PROTOCOL, 'the protocol version is raised');
    const results: boolean[] = [];
    for (const change of CHANGES.slice(0, count)) api.change(change, (result) => results.push(result.ok));
    cluster.until(() => results.filter(Boolean).length === count, 'the tokens are changed');
    cluster.time.pass(500);
    const before = tokensOf(api.id);
    for (const voter of VOTERS) cluster.kill(voter);
    for (const voter of VOTERS) {
      cluster.start(voter);
      cluster.time.pass(500);
      expect(tokensOf(voter)).toEqual(before);
      cluster.kill(voter);
    }
  },
);
