/**
 * What the reader may do: the role of the access token, or everything in a cluster without tokens.
 */
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { AccessJson } from '../../protocol/api/tokens.ts';
import type { Role } from '../../state/access/token.ts';
import { hasRunEnded, RUN_BASE } from './local-run.ts';
import { REPORT } from './request.ts';

export const Access = createContext<AccessJson>({ required: false, token: null });

/** Each may do what those before it may. */
const ASCENDING: readonly Role[] = ['read', 'submit', 'operate', 'admin'];

/** The node checks it again: this only decides which buttons there are. */
export function useMay(): (need: Role) => boolean {
  const { token } = useContext(Access);
  if (REPORT !== null || hasRunEnded()) return () => false;
  // Another job would stop with the node, when the job of the run ends.
  if (RUN_BASE !== null) return (need) => need !== 'submit';
  return (need) => token === null || ASCENDING.indexOf(token.role) >= ASCENDING.indexOf(need);
}
