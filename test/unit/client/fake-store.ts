/**
 * A small model of the key-value service at level 2 (docs/internals/store.md), as clients see it. It enforces neither
 * limits nor rights. Leases expire by the test's clock.
 */
import type { Clock } from "../../../client/base/ports.ts";
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { decoded, type ErrorCode, isRejection } from "../../../protocol/base/errors.ts";
import { encodeResult, NO_COMMAND } from "../../../protocol/store/commands.ts";
import {
  type Comparison,
  decodeStoreCommand,
  encodeStoreResult,
  RELATIONS,
  type StoreCommand,
  type StoreCommandOf,
  type StoreEntry,
  type StoreResult,
  TARGETS,
} from "../../../protocol/store/store-commands.ts";
import type { ExecutionContext, Service } from "../../../server/service/contract.ts";
import type { StoreWrite, Version } from "../../../server/service/store/contract.ts";
import { LEVEL_2 } from "../../support/levels.ts";
import { ModelStore } from "../service/store/model-store.ts";

interface FakeLease {
  readonly owner: string;
  readonly seconds: number;
  endsAt: number;
}

/** Thrown for a command that is refused as a whole. */
class Refused extends Error {
  readonly result: StoreResult;
  constructor(result: StoreResult) {
    super(result.type);
    this.result = result;
  }
}

function refuse(code: ErrorCode): never {
  throw new Refused({ type: "refused", code, message: `refused: ${code}` });
}

const QUERIES: ReadonlySet<StoreCommand["type"]> = new Set([
  "get",
  "getAt",
  "range",
  "rangeAt",
  "count",
  "versions",
  "history",
  "leases",
  "level",
]);

export class FakeStore implements Service {
  readonly store = new ModelStore();
  readonly leases = new Map<string, FakeLease>();
  /** How many entries a page has at most, and how many keys one command counts or deletes. */
  pageMax = 1_000;
  /** Selects the commands whose result does not fit in the reply. */
  crowdedOut: (command: StoreCommand) => boolean = () => false;
  /** Every command that was executed or asked, in order. */
  readonly seen: StoreCommand[] = [];
  /** Called after each command. */
  onAnswered: () => void = () => undefined;
  readonly #clock: Clock;
  #client = "";
  #nextLease = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  load(): void {}

  execute(bytes: Uint8Array, { client }: ExecutionContext): Uint8Array {
    this.#client = client;
    return this.#answer(bytes);
  }

  query(bytes: Uint8Array): Uint8Array | null {
    const command = decoded(() => decodeStoreCommand(bytes));
    return isRejection(command) || isQuery(command) ? this.#answer(bytes) : null;
  }

  #answer(bytes: Uint8Array): Uint8Array {
    const command = decoded(() => decodeStoreCommand(bytes));
    if (isRejection(command)) return encodeResult(NO_COMMAND);
    this.seen.push(command);
    for (const [id, { endsAt }] of this.leases) if (endsAt <= this.#clock.monotonicMs()) this.#endLease(id);
    if (this.crowdedOut(command)) return encodeStoreResult({ type: "refused", code: "BUSY", message: "no room" });
    const writes = new Map<string, StoreWrite>();
    try {
      const result = this.#run(command, writes);
      this.store.commit([...writes.values()]);
      this.onAnswered();
      return encodeStoreResult(result);
    } catch (error) {
      if (error instanceof Refused) return encodeStoreResult(error.result);
      throw error;
    }
  }

  /** Carries out a command on the state with these writes, and adds its own. All of them get the next revision. */
  #run(command: StoreCommand, writes: Map<string, StoreWrite>): StoreResult {
    const { revision } = this.store;
    const at = "revision" in command && command.type !== "compact" ? this.#at(command.revision) : undefined;
    switch (command.type) {
      case "level":
        return { type: "level", level: LEVEL_2 };
      case "get": {
        const found = this.#find(latin1(command.key), writes);
        return found ? { type: "found", ...numbersOf(found), value: found.value() } : { type: "absent", revision };
      }
      case "getAt": {
        const key = latin1(command.key);
        const found = this.#find(key, writes, at);
        return { type: "entryAt", revision: at ?? revision, entry: found && entryOf(key, found, false) };
      }
      case "range": {
        const { entries, next } = this.#page(command, writes);
        return { type: "page", revision, more: next !== null, entries };
      }
      case "rangeAt":
        return { type: "pageAt", revision: at ?? revision, ...this.#page(command, writes, at) };
      case "count": {
        const { entries, next } = this.#page({ ...command, limit: 0, reverse: false, keysOnly: true }, writes, at);
        return { type: "counted", revision: at ?? revision, next, count: entries.length };
      }
      case "versions": {
        const { limit, below, keysOnly } = command;
        const all = [...this.store.changesOf(latin1(command.key), below === 0 ? revision + 1 : below)];
        const versions = all.slice(0, Math.min(limit, this.pageMax)).map(({ revision, version }) => ({
          key: command.key,
          revision,
          value: keysOnly ? null : (version?.value() ?? null),
          createRevision: version?.createRevision ?? 0,
          version: version?.version ?? 0,
          lease: bytesOf(version?.lease ?? ""),
        }));
        return { type: "versions", revision, more: versions.length < all.length, versions };
      }
      case "put":
      case "cas":
        return this.#put(command, {
          writes,
          lease: "",
          expect: command.type === "cas" ? command.expect : command.ifRevision,
        });
      case "set":
        return this.#put(
          { key: command.key, value: command.value as Uint8Array },
          {
            writes,
            lease: latin1(command.lease as Uint8Array),
            expect: command.ifRevision,
          },
        );
      case "delete": {
        const key = latin1(command.key);
        const found = this.#find(key, writes);
        if (command.ifRevision !== null && command.ifRevision !== (found?.modRevision ?? 0)) {
          return { type: "conflict", modRevision: found?.modRevision ?? 0 };
        }
        if (!found) return { type: "absent", revision };
        writes.set(key, { key, value: null, lease: "" });
        return { type: "deleted", revision: revision + 1 };
      }
      case "deleteRange": {
        const { entries, next } = this.#page({ ...command, limit: 0, reverse: false, keysOnly: true }, writes);
        for (const { key } of entries) writes.set(latin1(key), { key: latin1(key), value: null, lease: "" });
        const changed = entries.length > 0 ? 1 : 0;
        return { type: "deletedRange", revision: revision + changed, deleted: entries.length, next };
      }
      case "txn":
        return this.#txn(command, writes, this.#judge(command));
      case "compact":
        if (command.revision > revision) refuse("FUTURE_REVISION");
        if (command.revision > this.store.compacted) this.store.compact(command.revision);
        return { type: "compacted", oldest: this.store.compacted };
      case "history":
        return {
          type: "history",
          revision,
          oldest: this.store.compacted,
          seconds: 3_600,
          changes: 1_000_000,
          bytes: 2 ** 30,
        };
      case "grantLease": {
        const id = `l${String(++this.#nextLease).padStart(7, "0")}`;
        const { seconds } = command;
        this.leases.set(id, { owner: this.#client, seconds, endsAt: this.#clock.monotonicMs() + 1_000 * seconds });
        return { type: "leaseGranted", id: bytesOf(id), seconds };
      }
      case "keepLeases": {
        const seconds = command.ids.map((id) => {
          const lease = this.leases.get(latin1(id));
          if (lease) lease.endsAt = this.#clock.monotonicMs() + 1_000 * lease.seconds;
          return lease?.seconds ?? 0;
        });
        return { type: "leasesKept", seconds };
      }
      case "revokeLease": {
        if (!this.leases.has(latin1(command.id))) refuse("LEASE_NOT_FOUND");
        const deleted = this.#endLease(latin1(command.id));
        return { type: "leaseRevoked", revision: this.store.revision, deleted };
      }
      case "leases": {
        const all = [...this.leases].filter(([id]) => command.after === null || id > latin1(command.after));
        const leases = all.slice(0, this.pageMax).map(([id, { owner, seconds, endsAt }]) => {
          return { id: bytesOf(id), owner: bytesOf(owner), seconds, leftMs: endsAt - this.#clock.monotonicMs() };
        });
        return { type: "leases", leases, more: leases.length < all.length };
      }
      default:
        throw new Error(`the model has no ${command.type}`);
    }
  }

  #at(revision: number): number | undefined {
    if (revision === 0) return undefined;
    if (revision > this.store.revision) refuse("FUTURE_REVISION");
    if (revision < this.store.compacted) throw new Refused({ type: "compacted", oldest: this.store.compacted });
    return revision;
  }

  #find(key: string, writes: ReadonlyMap<string, StoreWrite>, at?: number): Version | null {
    const before = this.store.find(key, at);
    const write = at === undefined ? writes.get(key) : undefined;
    if (!write) return before;
    const { value, lease } = write;
    const modRevision = this.store.revision + 1;
    const { createRevision = modRevision, version = 0 } = before ?? {};
    return value && { createRevision, modRevision, version: version + 1, lease, value: () => value };
  }

  #page(
    range: Omit<StoreCommandOf<"range">, "type">,
    writes: ReadonlyMap<string, StoreWrite>,
    at?: number,
  ): { entries: StoreEntry[]; next: Uint8Array | null } {
    const from = latin1(range.from);
    const to = range.to === null ? null : latin1(range.to);
    const keys = new Set([...this.store.scan({ from, to, reverse: false }, at)].map(([key]) => key));
    for (const key of writes.keys()) if (at === undefined && key >= from && (to === null || key < to)) keys.add(key);
    const entries: StoreEntry[] = [];
    const limit = Math.min(range.limit || this.pageMax, this.pageMax);
    for (const key of range.reverse ? [...keys].sort().reverse() : [...keys].sort()) {
      const found = this.#find(key, writes, at);
      if (!found) continue;
      if (entries.length === limit)
        return { entries, next: range.reverse ? (entries.at(-1)?.key ?? null) : bytesOf(key) };
      entries.push(entryOf(key, found, range.keysOnly));
    }
    return { entries, next: null };
  }

  #put(
    { key: bytes, value }: { key: Uint8Array; value: Uint8Array },
    { writes, lease, expect }: { writes: Map<string, StoreWrite>; lease: string; expect: number | null },
  ): StoreResult {
    const key = latin1(bytes);
    if (writes.has(key)) refuse("DUPLICATE_KEY");
    if (lease !== "" && !this.leases.has(lease)) refuse("LEASE_NOT_FOUND");
    const { modRevision = 0 } = this.#find(key, writes) ?? {};
    if (expect !== null && expect !== modRevision) return { type: "conflict", modRevision };
    writes.set(key, { key, value, lease });
    return { type: "written", ...numbersOf(this.#find(key, writes) as Version) };
  }

  /** Whether the conditions hold: of this transaction, and then of those within it, in order. */
  #judge({ conditions, success, failure }: StoreCommandOf<"txn">): boolean[] {
    const holds = conditions.every((condition) => this.#holds(condition));
    const inner = [...success, ...failure].map(decodeStoreCommand).filter((each) => each.type === "txn");
    return [holds, ...inner.flatMap((txn) => this.#judge(txn))];
  }

  #txn(txn: StoreCommandOf<"txn">, writes: Map<string, StoreWrite>, judged: boolean[]): StoreResult {
    const succeeded = judged.shift() === true;
    const run = (operations: readonly Uint8Array[], chosen: boolean) =>
      operations.flatMap((bytes) => {
        const operation = decodeStoreCommand(bytes);
        const into = chosen ? writes : new Map<string, StoreWrite>();
        const result = operation.type === "txn" ? this.#txn(operation, into, judged) : this.#run(operation, into);
        return chosen ? [encodeStoreResult(result)] : [];
      });
    const results = [...run(txn.success, succeeded), ...run(txn.failure, !succeeded)];
    return { type: "txn", succeeded, revision: this.store.revision + (writes.size > 0 ? 1 : 0), results };
  }

  #holds({ from, to, target, relation, number, bytes }: Comparison): boolean {
    const name = TARGETS[target];
    const range = { from: latin1(from), to: to === null ? null : latin1(to), reverse: false };
    const versions: (Version | null)[] = [...this.store.scan(range)].map(([, version]) => version);
    return (versions.length > 0 ? versions : [null]).every((version) => {
      if (name === "value") return version !== null && compares(latin1(version.value()), latin1(bytes), relation);
      if (name === "lease") return compares(version?.lease ?? "", latin1(bytes), relation);
      return name !== undefined && compares(version?.[name] ?? 0, number, relation);
    });
  }

  /** Deletes the keys of the lease at one revision. */
  #endLease(id: string): number {
    this.leases.delete(id);
    const keys = [...this.store.scan({ from: "", to: null, reverse: false })].filter(([, { lease }]) => lease === id);
    this.store.commit(keys.map(([key]) => ({ key, value: null, lease: "" })));
    return keys.length;
  }
}

function isQuery(command: StoreCommand): boolean {
  if (command.type !== "txn") return QUERIES.has(command.type);
  return [...command.success, ...command.failure].map(decodeStoreCommand).every(isQuery);
}

function compares<T extends string | number>(a: T, b: T, relation: number): boolean {
  const name = RELATIONS[relation];
  if (name === "=") return a === b;
  if (name === "!=") return a !== b;
  return name === "<" ? a < b : a > b;
}

const numbersOf = ({ createRevision, modRevision, version }: Version) => ({ createRevision, modRevision, version });

function entryOf(key: string, version: Version, keysOnly: boolean): StoreEntry {
  const value = keysOnly ? null : version.value();
  return { key: bytesOf(key), value, ...numbersOf(version), lease: bytesOf(version.lease) };
}
