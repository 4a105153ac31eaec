/**
 * A button for an action, with the equivalent CLI and curl commands. It is hidden from users without the role.
 */

import type { JSX } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import { Access, useMay } from '../data/access.ts';
import { type Action, commandText, curlText, type Origin } from '../data/actions.ts';
import { refresh } from '../data/feeds.ts';
import { RUN_BASE } from '../data/local-run.ts';
import { chosenNamespace, send } from '../data/request.ts';
import { useRequest } from '../data/use-request.ts';
import { acceptPress } from './double-click.ts';

interface ActProps {
  readonly action: Action;
  readonly style?: 'main' | 'quiet';
  /** Asks first; resolves with whether to go on. May throw a RequestError. */
  readonly confirm?: () => Promise<boolean>;
  readonly onDone?: (answer: unknown) => void;
  readonly disabled?: boolean;
}

export function Act({ action, style, confirm, onDone, disabled = false }: ActProps): JSX.Element | null {
  const may = useMay();
  const run = async (): Promise<void> => {
    const answer: unknown = await (await send(action.path, action)).json();
    refresh();
    onDone?.(answer);
  };
  const { isBusy, error, start } = useRequest(run, confirm);
  if (!may(action.need)) return null;
  return (
    <span class="act">
      <span class={`split ${style ?? ''}`}>
        <button
          type="button"
          disabled={isBusy || disabled}
          onClick={(event) => acceptPress(event.currentTarget) && start(event)}
        >
          {action.label}
        </button>
        <How action={action} />
      </span>
      {error === null ? null : (
        <span class="act-error" role="alert">
          {error}
        </span>
      )}
    </span>
  );
}

export function useOrigin(): Origin {
  const { required } = useContext(Access);
  return {
    url: location.origin + (RUN_BASE ?? location.pathname).replace(/\/$/, ''),
    isLocalRun: RUN_BASE !== null,
    hasToken: required,
    namespace: chosenNamespace(),
  };
}

export function How({ action }: { readonly action: Omit<Action, 'need'> }): JSX.Element {
  const origin = useOrigin();
  const menu = useRef<HTMLDetailsElement>(null);
  const [isOpen, setOpen] = useState(false);
  useEffect(() => (isOpen ? closeOutside(menu) : undefined), [isOpen]);
  return (
    <details class="how" ref={menu} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary aria-label={`${action.label}: as a command`} title="As a command">
        <svg viewBox="0 0 16 16" width="14" height="14" aria-hidden="true">
          <path d="M3 4l4 4l-4 4M8.5 12.5H13" />
        </svg>
      </summary>
      {isOpen ? (
        <div class="how-texts">
          <Copied name="Command" text={commandText(action, origin)} />
          <Copied name="curl" text={curlText(action, origin)} />
        </div>
      ) : null}
    </details>
  );
}

function closeOutside(menu: { readonly current: HTMLDetailsElement | null }): () => void {
  const close = (event: Event): void => {
    const element = menu.current;
    if (element === null || !element.open) return;
    const isKey = event instanceof KeyboardEvent;
    if (isKey ? event.key !== 'Escape' : element.contains(event.target as Element)) return;
    element.open = false;
    if (isKey) element.querySelector('summary')?.focus();
  };
  addEventListener('pointerdown', close);
  addEventListener('keydown', close);
  return () => {
    removeEventListener('pointerdown', close);
    removeEventListener('keydown', close);
  };
}

export function InlineCommand({ command }: Pick<Action, 'command'>): JSX.Element {
  return <code>{commandText({ command }, useOrigin())}</code>;
}

export function CopiedCommand({ name, command }: { readonly name: string } & Pick<Action, 'command'>): JSX.Element {
  return <Copied name={name} text={commandText({ command }, useOrigin())} />;
}

/** A line to copy. Without https the browser has no clipboard for pages, so the text is selected instead. */
export function Copied({ name, text }: { readonly name: string; readonly text: string }): JSX.Element {
  const [isCopied, setCopied] = useState(false);
  const code = useRef<HTMLElement>(null);
  const copy = async (): Promise<void> => {
    if (code.current !== null) getSelection()?.selectAllChildren(code.current);
    await navigator.clipboard?.writeText(text).then(
      () => setCopied(true),
      () => undefined,
    );
  };
  return (
    <div class="copied">
      <span class="copied-name">{name}</span>
      <code ref={code}>{text}</code>
      <button type="button" onClick={() => void copy()} aria-label={`Copy: ${name}`}>
        {isCopied ? 'Copied' : 'Copy'}
      </button>
    </div>
  );
}
