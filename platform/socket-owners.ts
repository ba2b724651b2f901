/**
 * Finds the user at the other end of a local TCP connection, in Linux's socket tables (proc_net(5)). Guarantees:
 * 1. Only a connected socket that a process holds names a user. It may have closed its sending side. The kernel shows
 *    fully closed ones with uid 0.
 * 2. The answer is about the given connection, never about a later one from the same port.
 * 3. A read walks all sockets of the machine, so one runs at a time, off the event loop, for all waiting connections.
 */
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { isIPv4, type Socket } from "node:net";
import { endianness } from "node:os";

/** systemd's `ProcSubset=pid` hides /proc/net, but not these. */
const [IPV4_TABLE, IPV6_TABLE] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
/** Captures both ends and the uid of a row with an inode, in the state ESTABLISHED, FIN_WAIT1 or FIN_WAIT2. */
const HELD = /^ *\d+: (\w+:\w+) (\w+:\w+) 0[145] \S+ \S+ \S+ +(\d+) +\d+ [1-9]/gm;
/** A table is not a snapshot: a read can skip a row while other sockets close. */
const READS_MAX = 3;
/** How the IPv6 table begins an IPv4 address, for a client with a dual-stack socket. */
const MAPPED = wordsOf(Buffer.from("00000000000000000000ffff", "hex"));

export type Connection = Pick<Socket, "localAddress" | "localPort" | "remoteAddress" | "remotePort" | "write">;
type Owners = ReadonlyMap<string, number>;

export class SocketOwners {
  readonly #ipv4: SharedTable;
  readonly #ipv6: SharedTable;

  constructor(read: (path: string) => Promise<string> = (path) => readFile(path, "latin1")) {
    this.#ipv4 = new SharedTable(() => read(IPV4_TABLE));
    this.#ipv6 = new SharedTable(() => read(IPV6_TABLE));
  }

  /** The uid of an accepted connection's peer. Null if it has closed, or is on another machine or network namespace. */
  async peerOf(socket: Connection): Promise<number | null> {
    const { localAddress, localPort, remoteAddress, remotePort } = socket;
    if (!localAddress || !localPort || !remoteAddress || !remotePort) return null;
    const [peer, own] = [endOf(remoteAddress, remotePort), endOf(localAddress, localPort)];
    const first = await this.#ownerOf(peer, own);
    // A row is not atomic: a socket that closes while it is printed can show its inode with uid 0.
    const uid = first === 0 ? await this.#ownerOf(peer, own) : first;
    return uid !== null && uid === first && (await isConnected(socket)) ? uid : null;
  }

  async #ownerOf(peer: string, own: string): Promise<number | null> {
    const isIpv4 = peer.length < MAPPED.length;
    for (let reads = 0; reads < READS_MAX; reads++) {
      const uid = isIpv4
        ? ((await this.#ipv4.next()).get(`${peer} ${own}`) ??
          (await this.#ipv6.next()).get(`${MAPPED}${peer} ${MAPPED}${own}`))
        : (await this.#ipv6.next()).get(`${peer} ${own}`);
      if (uid !== undefined) return uid;
    }
    return null;
  }
}

/** Why the tables cannot tell the user `uid` from others, or null. */
export function socketOwnersFault(
  uid: number,
  read: (path: string) => string = (path) => readFileSync(path, "latin1"),
): string | null {
  const textOf = (path: string): string | null => {
    try {
      return read(path);
    } catch {
      return null;
    }
  };
  if (textOf(IPV4_TABLE) === null) return `${IPV4_TABLE} cannot be read`;
  const overflowUid = Number(textOf("/proc/sys/kernel/overflowuid") ?? 65_534);
  const mapsAllUsers = textOf("/proc/self/uid_map")?.includes("4294967295") ?? true;
  return uid === overflowUid && !mapsAllUsers ? `all users outside this user namespace also have uid ${uid}` : null;
}

class SharedTable {
  readonly #read: () => Promise<string>;
  #running: Promise<unknown> = Promise.resolve();
  #next: Promise<Owners> | null = null;

  constructor(read: () => Promise<string>) {
    this.#read = read;
  }

  /** The result of a read that begins after this call. An unreadable table, as without IPv6, names nobody. */
  next(): Promise<Owners> {
    this.#next ??= this.#running.then(async () => {
      this.#next = null;
      const text = await this.#read().catch(() => "");
      return new Map(text.matchAll(HELD).map(([, local, remote, uid]) => [`${local} ${remote}`, Number(uid)]));
    });
    this.#running = this.#next;
    return this.#next;
  }
}

/**
 * A peer can send a request and reset its connection, which frees its port for another user while the request is still
 * readable. An empty write sends nothing, but fails after a reset.
 */
function isConnected(socket: Connection): Promise<boolean> {
  return new Promise((resolve) => socket.write(Buffer.alloc(0), (error) => resolve(!error)));
}

/** An address and a port as the tables write them. A mapped IPv4 address counts as IPv4. */
function endOf(address: string, port: number): string {
  const plain = address.replace(/^::ffff:(?=.*\.)/, "");
  const bytes = isIPv4(plain) ? Buffer.from(plain.split(".").map(Number)) : ipv6Bytes(plain);
  return `${wordsOf(bytes)}:${port.toString(16).toUpperCase().padStart(4, "0")}`;
}

function ipv6Bytes(address: string): Buffer {
  const [head = "", tail = ""] = address
    .split("::")
    .map((half) => half.replace(/(\w+):?/g, (_, group: string) => group.padStart(4, "0")));
  return Buffer.from(head + tail.padStart(32 - head.length, "0"), "hex");
}

/** The tables print each 32 bits in the machine's byte order. */
function wordsOf(bytes: Buffer): string {
  return (endianness() === "LE" ? bytes.swap32() : bytes).toString("hex").toUpperCase();
}
