/**
 * What a command says of the calls that are in progress when it recalls their tasks. Without this note, a call that hangs would make
 * the command seem to have no effect.
 */
import { LAST_CALL_MS } from '../../base/limits.ts';

export const DRAIN_NOTE = `Calls in progress get up to ${LAST_CALL_MS / 1_000} s to end, and are then cut off. A program per row runs to its end.\nTo end them sooner, stop the worker's process.\n`;

export const CHANGE_NOTE =
  'Functions, programs and requests in progress run to their end. To cut off one that hangs, also set taskTimeoutMs.\n';
