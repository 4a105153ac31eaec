/**
 * The name of a worker or a node, beside the colour that it has in every view.
 */

import type { JSX } from 'preact';
import { workerColour } from './colours.ts';

export function WorkerName({ id, isBold }: { readonly id: string; readonly isBold?: boolean }): JSX.Element {
  return (
    <span class="swatch" style={{ '--swatch': workerColour(id) }}>
      {isBold ? <strong>{id}</strong> : id}
    </span>
  );
}
