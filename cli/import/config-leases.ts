/**
 * Keeps `kv import --format` away from keys that are no settings. Guarantees:
 * - A lock's key is never created or changed.
 * - A key with a lease is written only if `--ttl` or `--keep-ttl` says what becomes of its expiry, even if it gets the
 *   lease during the import.
 * - If that keeps a setting's value from being stored, the import fails, if possible before its first write.
 */
import type { PutOptions } from "../../client/base/kv-types.ts";
import { WITH_LEASES } from "../../client/base/with-leases.ts";
import { latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { BytesKv } from "../cluster/session.ts";
import { type KeyValue, LineError } from "../input/jsonl.ts";
import { NamedKeys } from "../terminal/named-keys.ts";
import { printable } from "../terminal/text.ts";
import { isLockKey } from "./lock-keys.ts";
import type { ImportTarget, RecordGroup } from "./records.ts";

/** For a key that others keep changing. */
const ATTEMPTS_MAX = 16;
const ADVICE = "remove such settings from the file, or add --keep-ttl to change their values";

type Verdict = { readonly type: "write"; readonly condition: PutOptions } | { readonly type: "leave" | "refuse" };

export class LeaseGuard {
  readonly leftAlone = new NamedKeys();
  readonly #kv: BytesKv;
  readonly #writesLeased: boolean;
  /** Puts with an unknown outcome. If one was executed, its condition may still have been false. */
  readonly #unsure = new Map<string, KeyValue>();

  constructor(kv: BytesKv, { writesLeased }: { readonly writesLeased: boolean }) {
    this.#kv = kv;
    this.#writesLeased = writesLeased;
  }

  /** Returns the keys to leave alone, as latin1. @throws LineError, QuorateError */
  readonly check = async (groups: AsyncIterable<RecordGroup>): Promise<ReadonlySet<string>> => {
    const left = new Set<string>();
    const refused = new NamedKeys();
    for await (const { records } of groups) {
      const verdicts = await Promise.all(records.map((record) => this.#judge(record)));
      for (const [at, { key }] of records.entries()) {
        if (verdicts[at]?.type === "refuse") refused.add(key);
        if (verdicts[at]?.type !== "leave") continue;
        left.add(latin1(key));
        this.leftAlone.add(key);
      }
    }
    if (refused.count > 0) throw new LineError(`the file would change ${refused} with a lease or TTL; ${ADVICE}`);
    return left;
  };

  /** Makes each put depend on the version of its key that was judged. */
  guarded(target: ImportTarget): ImportTarget {
    const put: ImportTarget["put"] = async (key, value, options) => {
      for (let attempt = 1; ; attempt++) {
        this.#unsure.delete(latin1(key));
        const verdict = await this.#judge({ key, value });
        if (verdict.type === "refuse")
          throw new QuorateError("CONFLICT", `${printable(key)} got a lease or TTL during the import; ${ADVICE}`);
        if (verdict.type !== "write") return;
        try {
          return await target.put(key, value, { ...options, ...verdict.condition });
        } catch (error) {
          if (hasCode(error, "CONFLICT") && attempt < ATTEMPTS_MAX) continue;
          this.#unsure.set(latin1(key), { key, value });
          throw error;
        }
      }
    };
    return { put, outcome: target.outcome };
  }

  /** Call after the last put. @throws QuorateError CONFLICT */
  async confirm(): Promise<void> {
    for (const { key, value } of this.#unsure.values()) {
      const entry = await this.#kv.get(key);
      if (entry && sameBytes(entry.value, value)) continue;
      throw new QuorateError("CONFLICT", `${printable(key)} has changed during the import, which can be run again`);
    }
  }

  async #judge({ key, value }: KeyValue): Promise<Verdict> {
    const { cluster } = this.#kv.view;
    if (isLockKey(cluster, { key })) return { type: "leave" };
    const how = { stamps: false, [WITH_LEASES]: true };
    const entry = await this.#kv.get(key, how).catch((error: unknown) => {
      if (!hasCode(error, "NOT_PERMITTED")) throw error;
      const why = "to leave keys with a lease alone, an import with --format needs the right to read its keys";
      throw new QuorateError(error.code, `${error.message}; ${why}`, error.detail, error);
    });
    if (!entry) return { type: "write", condition: { ifAbsent: true } };
    const { lease } = entry as { readonly lease?: string };
    if (isLockKey(cluster, { key, lease })) return { type: "leave" };
    if (lease === undefined || this.#writesLeased)
      return { type: "write", condition: { ifRevision: entry.modRevision } };
    return { type: sameBytes(entry.value, value) ? "leave" : "refuse" };
  }
}
