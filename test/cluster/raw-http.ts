/**
 * Raw HTTP: malformed requests that no client library would send.
 */
import { once } from 'node:events';
import { connect } from 'node:net';

export interface RawAnswer {
  readonly status: number;
  readonly contentType: string;
  /** The error code, if the body is a problem document. */
  readonly code: string;
  readonly body: Buffer;
}

export interface RawRequest {
  readonly method: string;
  /** Sent unchanged in the request line. */
  readonly target: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** The Content-Length header, by default the real length; null omits it. */
  readonly contentLength?: number | null;
}

/** Returns the first answer. A request with less body than announced may get none: null. */
export async function sendRaw(address: string, request: RawRequest): Promise<RawAnswer | null> {
  const { method, target, headers = {}, body, contentLength = body?.length ?? null } = request;
  const [host, port] = address.split(':');
  const socket = connect(Number(port), host);
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  // A refusal in the middle of the body may end in a reset.
  socket.on('error', () => {});
  const length = contentLength === null ? {} : { 'content-length': String(contentLength) };
  const all = { host: address, connection: 'close', ...length, ...headers };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}`);
  socket.write(Buffer.from(`${method} ${target} HTTP/1.1\r\n${lines.join('\r\n')}\r\n\r\n`, 'latin1'));
  if (body !== undefined) socket.write(body);
  if (Number(contentLength) > (body?.length ?? 0)) socket.end();
  await once(socket, 'close');
  return parsed(Buffer.concat(chunks));
}

function parsed(bytes: Buffer): RawAnswer | null {
  const end = bytes.indexOf('\r\n\r\n');
  const [, status] = /^HTTP\/1\.1 (\d{3})/.exec(bytes.toString('latin1', 0, 12)) ?? [];
  if (end < 0 || status === undefined) return null;
  const head = bytes.toString('latin1', 0, end);
  const body = bytes.subarray(end + 4);
  const [, contentType = ''] = /^content-type: ([^;\r]*)/im.exec(head) ?? [];
  const [, code = ''] = /^polaris-code: (.*?)\r?$/im.exec(head) ?? [];
  return { status: Number(status), contentType, code, body };
}
