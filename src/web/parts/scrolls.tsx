/**
 * A part of the page that scrolls on its own, also with the keyboard.
 */
import type { ComponentChildren, JSX } from 'preact';

interface ScrollsProps {
  readonly label: string;
  readonly class?: string;
  readonly children: ComponentChildren;
}

export function Scrolls({ label, class: name = '', children }: ScrollsProps): JSX.Element {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: without the focus, keys cannot scroll it
    <section class={`scrolls ${name}`} aria-label={label} tabIndex={0}>
      {children}
    </section>
  );
}
