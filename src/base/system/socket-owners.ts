/**
 * Finds the account at the other end of a TCP connection on this machine, in the socket tables of Linux.
 *
 * The kernel has no index for these tables: a scan takes a few milliseconds, and longer with many sockets. So one scan
 * serves all waiting connections, ends at the last match, and yields to the event loop. Its reads are synchronous,
 * because each returns only a page, and a busy node would need a turn for each.
 *
 * Invariant: only an established socket that a process holds has an owner. The tables show uid 0 for the others.
 */
import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import { isIPv4, type Socket } from 'node:net';
import { endianness } from 'node:os';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { orNull } from '../failures/or-null.ts';

/** A scan yields after this time. */
const SLICE_MS = 3;
/** The kernel searches until it has filled the buffer, so a small one ends the scan soon after the match. */
const READ_BYTES = 1_024;
/** A scan can skip a row if other sockets close meanwhile. */
const SCANS_MAX = 3;

const ESTABLISHED = '01';
const LISTENING = '0A';
const MAPPED_PREFIX = /^::ffff:(?=\d+\.)/i;
/** The content of /proc/self/uid_map outside of a user namespace. */
const ALL_UIDS = /^\s*0\s+0\s+4294967295\s*$/;

/** The two ends of a connection, as this process sees them. */
export type SocketEnds = Pick<Socket, 'localAddress' | 'localPort' | 'remoteAddress' | 'remotePort'>;

interface Lookup {
  /** How the tables may spell the other socket: its own address, its peer's address and its state. */
  readonly keys: readonly string[];
  readonly resolve: (uid: number | null) => void;
  scanCount: number;
}

export class SocketOwners {
  readonly #proc: string;
  /** Waiting lookups, by each of their keys. There is at most one per open connection. */
  readonly #waiting = new Map<string, Lookup>();
  #isScanning = false;

  constructor(proc = '/proc') {
    this.#proc = proc;
  }

  /** Whether the tables tell `uid`, the account of this process, from all others. It must listen on `port`. */
  canTell(uid: number, port: number): boolean {
    const read = (name: string) => orNull(() => readFileSync(`${this.#proc}/${name}`, 'latin1'));
    // A user namespace shows all accounts that it does not map as this one.
    const overflowUid = Number(read('sys/kernel/overflowuid') ?? 65_534);
    if (uid === overflowUid && !ALL_UIDS.test(read('self/uid_map') ?? '')) return false;
    // Some systems that imitate Linux have empty tables, or show the same uid for all sockets.
    const listener = new RegExp(`^\\w+:${portText(port)} 0+:0000 ${LISTENING}$`);
    for (const rows of this.#chunks()) {
      if (rows.some((row) => listener.test(keyOf(row)) && uidOf(row) === uid)) return true;
    }
    return false;
  }

  /** Resolves with the uid of the other end; null if that is closed, or not on this machine. */
  ownerOf(ends: SocketEnds): Promise<number | null> {
    return new Promise((resolve) => {
      const lookup = { keys: keysOf(ends), resolve, scanCount: 0 };
      if (lookup.keys.length === 0) return resolve(null);
      for (const key of lookup.keys) {
        // An earlier connection with the same addresses has closed.
        this.#settle(this.#waiting.get(key), null);
        this.#waiting.set(key, lookup);
      }
      if (!this.#isScanning) void this.#scanAll();
    });
  }

  async #scanAll(): Promise<void> {
    this.#isScanning = true;
    while (this.#waiting.size > 0) {
      // The connections of one turn share a scan.
      await nextTurn();
      // Later lookups may find their row in this scan too, but it may have passed that row already.
      const covered = new Set(this.#waiting.values());
      await this.#scan();
      for (const lookup of covered) if (++lookup.scanCount === SCANS_MAX) this.#settle(lookup, null);
    }
    this.#isScanning = false;
  }

  async #scan(): Promise<void> {
    let sliceEnd = performance.now() + SLICE_MS;
    for (const rows of this.#chunks()) {
      for (const row of rows) {
        const lookup = this.#waiting.get(keyOf(row));
        if (lookup !== undefined) this.#settle(lookup, uidOf(row));
      }
      if (this.#waiting.size === 0) return;
      if (performance.now() < sliceEnd) continue;
      await nextTurn();
      sliceEnd = performance.now() + SLICE_MS;
    }
  }

  #settle(lookup: Lookup | undefined, uid: number | null): void {
    if (lookup === undefined) return;
    for (const key of lookup.keys) if (this.#waiting.get(key) === lookup) this.#waiting.delete(key);
    lookup.resolve(uid);
  }

  /** Yields the whole rows of each read. A table that cannot be read has none. */
  *#chunks(): Generator<readonly string[]> {
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    for (const table of ['tcp', 'tcp6']) {
      const file = orNull(() => openSync(`${this.#proc}/net/${table}`, 'r'));
      if (file === null) continue;
      try {
        const read = (): number => orNull(() => readSync(file, buffer)) ?? 0;
        let rest = '';
        for (let bytes = read(); bytes > 0; bytes = read()) {
          const rows = (rest + buffer.toString('latin1', 0, bytes)).split('\n');
          rest = rows.pop() ?? '';
          yield rows;
        }
      } finally {
        closeSync(file);
      }
    }
  }
}

/** A row begins like `12: 0100007F:1B9E 0100007F:D2F0 01`: its number, two addresses of equal length, and the state. */
function keyOf(row: string): string {
  const start = row.indexOf(':') + 2;
  const addressLength = row.indexOf(' ', start) - start;
  return row.slice(start, start + 2 * (addressLength + 1) + ESTABLISHED.length);
}

/** Returns null for a socket without an inode, which no process holds. */
function uidOf(row: string): number | null {
  const [uid, , inode = '0'] = row.trim().split(/ +/).slice(7);
  return inode === '0' ? null : Number(uid);
}

/** Returns no key for a socket that has been reset, since it has no addresses. */
function keysOf({ localAddress, localPort, remoteAddress, remotePort }: SocketEnds): readonly string[] {
  if (!localAddress || !localPort || !remoteAddress || !remotePort) return [];
  const [own, other] = [localAddress.replace(MAPPED_PREFIX, ''), remoteAddress.replace(MAPPED_PREFIX, '')];
  // Either end of an IPv4 connection may be an IPv6 socket.
  return (isIPv4(other) ? ['', '::ffff:'] : ['']).map((prefix) => {
    const [from, to] = [hostText(prefix + other), hostText(prefix + own)];
    return `${from}:${portText(remotePort)} ${to}:${portText(localPort)} ${ESTABLISHED}`;
  });
}

function portText(port: number): string {
  return port.toString(16).toUpperCase().padStart(4, '0');
}

/** The tables have an address as 32-bit words in the machine's byte order. */
function hostText(host: string): string {
  const bytes = isIPv4(host) ? Buffer.from(host.split('.').map(Number)) : ipv6Bytes(host);
  return (endianness() === 'LE' ? bytes.swap32() : bytes).toString('hex').toUpperCase();
}

function ipv6Bytes(host: string): Buffer {
  // A URL writes all groups in hexadecimal, and takes no zone.
  const plain = new URL(`http://[${host.replace(/%.*/, '')}]`).hostname.slice(1, -1);
  const [head = [], tail = []] = plain.split('::').map((part) => part.split(':').filter((group) => group !== ''));
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail];
  return Buffer.from(groups.map((group) => group.padStart(4, '0')).join(''), 'hex');
}
