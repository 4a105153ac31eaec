/**
 * A modal dialog, which any of its submit buttons closes.
 */
import { type JSX, render } from 'preact';

/** Resolves with the value of the button that was pressed, which is empty after Escape. */
export async function showDialog(title: string, content: JSX.Element): Promise<string> {
  const dialog = document.body.appendChild(document.createElement('dialog'));
  dialog.setAttribute('aria-label', title);
  render(
    <form method="dialog">
      <h2>{title}</h2>
      {content}
    </form>,
    dialog,
  );
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener('close', resolve));
  render(null, dialog);
  dialog.remove();
  return dialog.returnValue;
}
