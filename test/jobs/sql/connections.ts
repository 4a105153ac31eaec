/**
 * Sessions for tests, and a relay that can lose what passes through it.
 */
import { once } from 'node:events';
import { connect as connectSocket, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { takePorts } from '../../../chaos/ports.ts';
import { connect } from '../../../jobs/sql/connection/connect.ts';
import type { Failure } from '../../../jobs/sql/connection/failures.ts';
import { readAddress } from '../../../jobs/sql/connection/read-address.ts';
import type { Session } from '../../../jobs/sql/connection/session.ts';

type Fields = Omit<Parameters<typeof readAddress>[0], 'url'>;

/** Closed after the test. */
export async function open(url: string, fields: Fields = {}): Promise<Session> {
  const session = await connect(readAddress({ url, ...fields }));
  onTestFinished(() => session.close());
  return session;
}

/** The first value of the answer. */
export async function firstValue(session: Session, text: string): Promise<string | null | undefined> {
  return Object.values((await session.query(text)).rows[0] ?? {})[0];
}

/** `rows: the text of the error`, or `done`. */
export function outcomeOf(session: Session, call: Promise<unknown>): Promise<`${Failure}: ${string}` | 'done'> {
  return call.then(
    () => 'done',
    (thrown: Error) => `${session.failureOf(thrown)}: ${thrown.message}` as const,
  );
}

/** `error: its text`, `outage: its text`, or `connected`. */
export function attempt(url: string, fields: Fields = {}): Promise<string> {
  return open(url, fields).then(
    () => 'connected',
    (thrown) => `${thrown.code === 'SERVICE_UNAVAILABLE' ? 'outage' : 'error'}: ${thrown.message}`,
  );
}

export interface Relay {
  readonly url: string;
  /** How often clients have sent something. */
  sent(): number;
  /** The connections so far pass nothing more, not even their end. New ones work. */
  cut(): void;
}

/** A silent one passes nothing from the start. */
export async function startRelay(
  { url, port }: { readonly url: string; readonly port: number },
  { isSilent = false } = {},
): Promise<Relay> {
  const [own = 0] = await takePorts(1);
  const sockets: Socket[] = [];
  let passing = new Set<Socket>();
  let sent = 0;
  const server = createServer((near) => {
    const far = connectSocket(port, '127.0.0.1');
    near.on('data', () => sent++);
    for (const [from, to] of [[near, far] as const, [far, near] as const]) {
      sockets.push(from);
      if (!isSilent) passing.add(from);
      from.setNoDelay().on('error', () => {});
      from.on('data', (bytes) => passing.has(from) && to.write(bytes));
      from.on('close', () => passing.has(from) && to.destroy());
    }
  });
  await once(server.listen(own, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return {
    url: url.replace(`:${port}/`, `:${own}/`),
    sent: () => sent,
    cut() {
      passing = new Set();
    },
  };
}
