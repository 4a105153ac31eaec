/**
 * Whether the node has a leader. Without one it still answers from its own state, whose speeds and tasks are outdated.
 */
import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useContext } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/api/cluster.ts';
import { useFeed } from '../data/feeds.ts';

const EVERY_MS = 2_000;

const HasLeader = createContext(true);

export function useHasLeader(): boolean {
  return useContext(HasLeader);
}

/** Provides `useHasLeader` to its children, and shows a note above them while there is no leader. */
export function LeaderWatch({ children }: { readonly children: ComponentChildren }): JSX.Element {
  const hasLeader = useFeed<ClusterStatus>('v1/cluster', EVERY_MS).data?.leader !== null;
  return (
    <HasLeader.Provider value={hasLeader}>
      {hasLeader ? null : (
        <p class="note" role="status">
          <strong>Nothing advances without a leader, and this node has none.</strong> This is the last state that it
          knows.
        </p>
      )}
      {children}
    </HasLeader.Provider>
  );
}
