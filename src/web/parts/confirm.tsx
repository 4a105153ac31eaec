/**
 * Questions before an action that cannot be undone.
 */

import { type JSX, render } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

export interface Question {
  readonly title: string;
  readonly text: string;
  /** Label of the button that goes on. */
  readonly yes: string;
  /** A name that must be typed first. */
  readonly typed?: string;
}

/** Resolves with whether the reader agreed. */
export function ask(question: Question): Promise<boolean> {
  const host = document.body.appendChild(document.createElement('div'));
  return new Promise((resolve) => {
    const close = (answer: boolean): void => {
      render(null, host);
      host.remove();
      resolve(answer);
    };
    render(<Dialog question={question} onClose={close} />, host);
  });
}

interface DialogProps {
  readonly question: Question;
  readonly onClose: (answer: boolean) => void;
}

function Dialog({ question: { title, text, yes, typed }, onClose }: DialogProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [name, setName] = useState('');
  useEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} aria-labelledby="question" onClose={() => onClose(dialog.current?.returnValue === 'yes')}>
      <form method="dialog">
        <h2 id="question">{title}</h2>
        <p>{text}</p>
        {typed === undefined ? null : (
          <label class="field">
            <span>
              Type <strong>{typed}</strong> to confirm
            </span>
            <input value={name} onInput={(event) => setName(event.currentTarget.value)} autocomplete="off" />
          </label>
        )}
        <div class="buttons end">
          <button type="submit" value="no">
            Go back
          </button>
          <button type="submit" value="yes" class="danger" disabled={typed !== undefined && name !== typed}>
            {yes}
          </button>
        </div>
      </form>
    </dialog>
  );
}
