import { badFrame } from '../../../src/protocol/wire/frame-scan.ts';
import { decodeFrame, type Ends } from '../../../src/protocol/wire/frames.ts';
import type { WireMessage } from '../../../src/protocol/wire/messages.ts';

/**
 * For a connection on which both hellos were accepted.
 * @throws PolarisError BAD_FRAME, also for a hello or a refusal.
 */
export function decodeMessage(bytes: Uint8Array, ends: Ends): WireMessage {
  const frame = decodeFrame(bytes, ends);
  if (frame.kind !== 'message') throw badFrame(`a ${frame.kind} instead of a message`);
  return frame.message;
}
