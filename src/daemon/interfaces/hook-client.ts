/**
 * Hook client: how the leader calls commands and URLs of the user, to throttle jobs and to notify about their completion.
 *
 * The client only reports whether there was an answer; the caller interprets it. It calls back exactly once, in a later turn,
 * within the timeout or soon after.
 */
export type HookAnswer =
  /** `status` is the HTTP status or the exit code; `text` is the body or output, or its beginning if `isCut`. */
  | {
      readonly kind: 'answered';
      readonly status: number;
      readonly text: string;
      readonly isCut?: true;
      /** How long the headers ask to wait before the next request. */
      readonly waitMs?: number;
    }
  | { readonly kind: 'unreachable'; readonly why: string };

export interface HookRequest {
  readonly method: 'GET' | 'POST';
  readonly url: string;
  readonly headers: { readonly [name: string]: string };
  readonly body: string | null;
  /** Bytes of the response body that are read; by default those that a reason needs. With 0, the status is the answer. */
  readonly textBytesMax?: number;
  /** Default: HOOK_TIMEOUT_MS. */
  readonly timeoutMs?: number;
}

export type HookDone = (answer: HookAnswer) => void;

export interface HookClient {
  /** Runs a program with its arguments, without a shell. `environment` is added to that of this process. */
  run(command: readonly string[], environment: { readonly [name: string]: string }, done: HookDone): void;
  /** Sends one HTTP request, through the proxy of the environment. Redirects are returned, not followed. */
  fetch(request: HookRequest, done: HookDone): void;
}
