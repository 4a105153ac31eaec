/**
 * Detects a double click whose second half hits another button. An action often puts one in the place of its own:
 * Resume replaces Pause, and the next row of a list moves up.
 */

/** The default interval of a double click on Windows and macOS. */
const DOUBLE_CLICK_MS = 500;

interface Press {
  readonly button: Element;
  readonly label: string | null;
  readonly box: DOMRect;
  readonly atMs: number;
}

let last: Press | null = null;

/** Records a press of `button`. Returns false if it has just replaced the button that was pressed before. */
export function acceptPress(button: Element): boolean {
  const press = { button, label: button.textContent, box: button.getBoundingClientRect(), atMs: performance.now() };
  if (last !== null && press.atMs - last.atMs < DOUBLE_CLICK_MS && replaces(press, last)) return false;
  last = press;
  return true;
}

function replaces({ button, label, box }: Press, old: Press): boolean {
  const overlapsInX = box.left < old.box.right && old.box.left < box.right;
  const overlapsInY = box.top < old.box.bottom && old.box.top < box.bottom;
  return overlapsInX && overlapsInY && (button !== old.button || label !== old.label);
}
