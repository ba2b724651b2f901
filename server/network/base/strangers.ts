/**
 * The connections of a port that are not authenticated yet (protocol section 8). The source with the most connections
 * loses one first, so a host that dials in a loop cannot evict the handshakes of others.
 */

const IPV6_GROUPS = 8;

export class Strangers<T> {
  readonly #connections = new Map<T, Source>();
  readonly #sources = new Map<string, Source>();

  get size(): number {
    return this.#connections.size;
  }

  [Symbol.iterator](): Iterator<T> {
    return this.#connections.keys();
  }

  add(connection: T, address: string): void {
    const name = sourceOf(address);
    const source = this.#sources.getOrInsert(name, { name, count: 0 });
    source.count++;
    this.#connections.set(connection, source);
  }

  delete(connection: T): void {
    const source = this.#connections.get(connection);
    this.#connections.delete(connection);
    if (source && --source.count === 0) this.#sources.delete(source.name);
  }

  /** The oldest connection from the sources with the most connections. */
  nextToEvict(): T | undefined {
    let chosen: T | undefined;
    let most = 0;
    for (const [connection, { count }] of this.#connections) if (count > most) [chosen, most] = [connection, count];
    return chosen;
  }
}

interface Source {
  readonly name: string;
  count: number;
}

/**
 * Groups by IPv4 address or IPv6 /64, because one host can use a whole /64. uWebSockets writes mapped IPv4 addresses in
 * hex.
 */
function sourceOf(address: string): string {
  if (!address.includes(":")) return address;
  const [head = [], tail = []] = address.split("::").map((part) => part.split(":"));
  const zeros = Array.from({ length: IPV6_GROUPS - head.length - tail.length }, () => "0");
  const prefix = [...head, ...zeros, ...tail]
    .slice(0, IPV6_GROUPS / 2)
    .map((group) => Number.parseInt(group || "0", 16));
  return prefix.every((group) => group === 0) ? address : prefix.join(":");
}
