/**
 * Copies each etcd lease with the same TTL and, if possible, the same id, so that its owner can keep renewing it
 * through `kv etcd`. The import renews the leases while it runs.
 */
import { refusal } from "../../client/base/results.ts";
import { Commands } from "../../client/commands/commands.ts";
import { fromHex, hex } from "../../protocol/base/bytes.ts";
import { LEASE_SECONDS_MIN, LEASES_PER_COMMAND_MAX } from "../../protocol/base/limits.ts";
import type { StoreCommand, StoreResult } from "../../protocol/store/store-commands.ts";
import type { BytesKv } from "../cluster/session.ts";

const CHECK_MS = 1_000;
const AT_ONCE = 200;

interface Copy {
  readonly id: string;
  readonly seconds: number;
  renewedMs: number;
}

export class CopiedLeases {
  readonly #commands: Commands;
  readonly #secondsOf: (id: string) => Promise<number | null>;
  /** Copies by etcd lease id; null if the lease has ended in etcd. */
  readonly #copies = new Map<string, Copy | null>();
  readonly #timer = setInterval(() => void this.#renew(1 / 3).catch(() => undefined), CHECK_MS);

  constructor(kv: BytesKv, secondsOf: (id: string) => Promise<number | null>) {
    this.#commands = new Commands(kv.service);
    this.#secondsOf = secondsOf;
  }

  /** `renamed` counts the leases that got a different id. */
  get counts(): { readonly copied: number; readonly renamed: number } {
    const copies = [...this.#copies].filter(([, copy]) => copy !== null);
    return { copied: copies.length, renamed: copies.filter(([id, copy]) => copy?.id !== id).length };
  }

  /** The id in the cluster; undefined if the lease has ended in etcd. */
  idOf(id: string): string | undefined {
    return this.#copies.get(id)?.id;
  }

  async copy(ids: readonly string[]): Promise<void> {
    const missing = [...new Set(ids)].filter((id) => !this.#copies.has(id));
    for (let at = 0; at < missing.length; at += AT_ONCE) {
      await Promise.all(missing.slice(at, at + AT_ONCE).map(async (id) => this.#copies.set(id, await this.#copy(id))));
    }
  }

  /** Resets each lease to its full TTL. */
  renewAll(): Promise<void> {
    return this.#renew(0);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  async #copy(etcdId: string): Promise<Copy | null> {
    const inEtcd = await this.#secondsOf(etcdId);
    if (inEtcd === null) return null;
    const seconds = Math.max(inEtcd, LEASE_SECONDS_MIN);
    const renewedMs = performance.now();
    const id = fromHex(etcdId);
    let result = await this.#commands.write({}, () => ({ type: "grantLease", id, seconds }), same);
    if (result.type === "refused" && result.code === "LEASE_EXISTS") {
      // The id is taken. Reuse the lease if an earlier import created it; otherwise let the cluster choose an id.
      const kept = await this.#repeat({ type: "keepLeases", ids: [id] });
      if (kept.type === "leasesKept" && kept.seconds[0] === seconds) return { id: etcdId, seconds, renewedMs };
      result = await this.#commands.write({}, () => ({ type: "grantLease", id: null, seconds }), same);
    }
    if (result.type !== "leaseGranted") throw refusal(result);
    return { id: hex(result.id), seconds, renewedMs };
  }

  /** Renews the leases that have used up this fraction of their TTL. */
  async #renew(share: number): Promise<void> {
    const nowMs = performance.now();
    const isDue = ({ seconds, renewedMs }: Copy): boolean => nowMs - renewedMs >= share * seconds * 1_000;
    const due = [...this.#copies.values()].filter((copy): copy is Copy => copy !== null && isDue(copy));
    for (const copy of due) copy.renewedMs = nowMs;
    for (let at = 0; at < due.length; at += LEASES_PER_COMMAND_MAX) {
      const ids = due.slice(at, at + LEASES_PER_COMMAND_MAX).map(({ id }) => fromHex(id));
      const result = await this.#repeat({ type: "keepLeases", ids });
      if (result.type !== "leasesKept") throw refusal(result);
    }
  }

  #repeat(command: StoreCommand): Promise<StoreResult> {
    return this.#commands.repeat({}, () => command, same);
  }
}

const same = (result: StoreResult): StoreResult => result;
