/**
 * Which part of the range is in view, and buttons for another one.
 */

import type { JSX } from 'preact';
import { isWhole, moved, shareOf, type View, zoomed } from './geometry.ts';

interface ZoomProps {
  readonly whole: View;
  readonly view: View;
  readonly onView: (view: View) => void;
}

export function Zoom({ whole, view, onView }: ZoomProps): JSX.Element {
  const isAll = isWhole(view, whole);
  const part = {
    left: `${shareOf(view.from, whole) * 100}%`,
    width: `${((view.to - view.from) / (whole.to - whole.from)) * 100}%`,
  };
  const button = (text: string, label: string | undefined, next: View, disabled = isAll): JSX.Element => (
    <button type="button" disabled={disabled} onClick={() => onView(next)} aria-label={label}>
      {text}
    </button>
  );
  return (
    <div class="strip-zoom">
      <div class="strip-overview" aria-hidden="true">
        {isAll ? null : <span style={part} />}
      </div>
      <div class="buttons">
        {button('←', 'Move left', moved(view, whole, -0.5))}
        {button('→', 'Move right', moved(view, whole, 0.5))}
        {button('+', 'Zoom in', zoomed(view, whole, 0.25), false)}
        {button('−', 'Zoom out', zoomed(view, whole, 4))}
        {button('Whole job', undefined, whole)}
      </div>
    </div>
  );
}
