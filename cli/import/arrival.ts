/**
 * Steps that all imports share: raise the cluster's revision above etcd's, make leased keys permanent only on request, and warn before the
 * first value is overwritten with an empty one.
 */
import { latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { isPolicyOrSuccessorKey, OFFER_PREFIX } from "../../protocol/governance/rules.ts";
import type { BytesKv } from "../cluster/session.ts";
import type { KeyValue } from "../input/jsonl.ts";
import { ask } from "../terminal/ask.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { eraseLine } from "../terminal/progress.ts";
import { printable } from "../terminal/text.ts";
import type { Extent } from "./extent.ts";
import { NamedKeys } from "./named-keys.ts";
import type { RecordGroup } from "./records.ts";

export const LEASED_KEYS = ["lease", "skip", "permanent", "ttl"] as const;

export interface ArrivalOptions {
  readonly leasedKeys: (typeof LEASED_KEYS)[number];
  readonly keepRevision: boolean;
  readonly yes?: boolean | undefined;
}

/**
 * The revision is raised to a multiple of this, at least half a step above etcd's. That leaves room for later etcd writes, and keeps
 * repeated imports from raising it again.
 */
const REVISION_STEP = 1_000_000_000;
const READS_IN_FLIGHT_MAX = 64;

const nullBelowLevel = (error: QuorateError) => (error.code === "LEVEL_TOO_LOW" ? null : Promise.reject(error));

export function emptyingWarning(command: "import" | "restore", firstKey: string): string {
  return `the ${command} is about to overwrite values with empty ones, beginning with ${firstKey}`;
}

export const INERT_POLICY = "rules and quotas have no effect, so set them with kv rule set and kv rule quota";

export class Arrival {
  readonly leasedKeys: ArrivalOptions["leasedKeys"];
  readonly leftOut = new NamedKeys();
  /** True if the source has data that the import could not read. */
  incomplete = false;
  readonly #reserved = new NamedKeys();
  #hasPolicy: boolean | undefined;
  readonly #kv: BytesKv;
  readonly #io: Io;
  readonly #yes: boolean;
  #begin: number;
  #etcdRevision = 0;
  #checksEmptyValues = true;
  #sawValue = false;
  #sawRecord = false;

  constructor(kv: BytesKv, io: Io, { leasedKeys, keepRevision, yes = false }: ArrivalOptions) {
    this.#yes = yes;
    this.leasedKeys = leasedKeys;
    this.#kv = kv;
    this.#io = io;
    this.#begin = keepRevision ? Number.POSITIVE_INFINITY : 0;
  }

  readonly note = (text: string): void => {
    eraseLine(this.#io);
    writeErr(this.#io, `kv: ${text}\n`);
  };

  /** Warns of data that the source has, but the import cannot see. */
  readonly omit = (text: string): void => {
    this.incomplete = true;
    this.note(`warning: ${text}`);
  };

  readonly checkExtent = (extent: Extent): void => {
    const gap = extent.gapIn("");
    if (gap !== null) this.omit(gap);
    const mixture = extent.mixtureIn("");
    if (mixture !== null) this.note(`warning: ${mixture}`);
  };

  readonly expectRevision = (etcdRevision: number): void => {
    this.#etcdRevision = Math.max(this.#etcdRevision, etcdRevision);
  };

  /** Call if the source turns out to lack keys. The revision is then raised only if that deletes no history. */
  readonly spareHistory = async (why: string): Promise<void> => {
    if (!(await this.risksHistory())) return;
    this.#begin = Number.POSITIVE_INFINITY;
    this.note(`${why}, so the cluster keeps its history, and its revision is not raised above etcd's`);
  };

  async risksHistory(): Promise<boolean> {
    if (this.#begin > 0) return false;
    return (await this.#kv.historyState().catch(nullBelowLevel))?.revision !== 0n;
  }

  /** Call at the end of the source. @throws QuorateError */
  async finish(): Promise<void> {
    if (!this.#sawRecord && this.#etcdRevision > 0) await this.spareHistory("there is no key to import");
    await this.#beginAbove(this.#etcdRevision);
  }

  /**
   * Call before writing. The warning comes first, because raising the revision deletes the history.
   * @throws QuorateError, CommandExit
   */
  async prepareFor(records: readonly KeyValue[]): Promise<void> {
    if (records.length === 0) return;
    this.#sawRecord = true;
    const empty = records.filter(({ value }) => value.length === 0);
    this.#sawValue ||= empty.length < records.length;
    for (let at = 0; at < empty.length && this.#checksEmptyValues; at += READS_IN_FLIGHT_MAX)
      await this.#warnOfEmptying(empty.slice(at, at + READS_IN_FLIGHT_MAX));
    await this.#beginAbove(this.#etcdRevision);
  }

  async #warnOfEmptying(records: readonly KeyValue[]): Promise<void> {
    const unreadable = (error: QuorateError) => (error.code === "NOT_PERMITTED" ? undefined : Promise.reject(error));
    const present = await Promise.all(records.map(({ key }) => this.#kv.get(key).catch(unreadable)));
    const at = present.findIndex((entry) => entry !== null && entry?.value.length !== 0);
    const lost = records[at];
    if (!lost) return;
    this.#checksEmptyValues = false;
    const key = printable(lost.key.subarray(0, 100));
    const keysOnly = this.#etcdRevision > 0 && !this.#sawValue;
    const hint = keysOnly ? "; a file from etcdctl must be written without --keys-only" : "";
    const which = present[at] ? key : `${key}, which this client cannot read`;
    this.note(`warning: ${emptyingWarning("import", which)}${hint}`);
    if (keysOnly && !this.#yes && this.#io.stdin.isTTY && this.#io.stderr.isTTY)
      await ask(this.#io, ["overwrite values with empty ones"], { question: "continue?" });
  }

  async #beginAbove(etcdRevision: number): Promise<void> {
    const begin = Math.ceil(etcdRevision / REVISION_STEP + 0.5) * REVISION_STEP;
    if (!(etcdRevision > 0 && begin > this.#begin)) return;
    try {
      await this.#kv.raiseRevision(BigInt(begin));
    } catch (error) {
      if (!(error instanceof QuorateError) || !["NOT_PERMITTED", "LEVEL_TOO_LOW"].includes(error.code)) throw error;
      const other = "or import with --keep-revision, and restart the programs that were watching etcd";
      throw new QuorateError(
        error.code,
        `cannot raise the cluster's revision above etcd's: ${error.message}; ${other}`,
        error.detail,
      );
    }
    this.#begin = begin;
    this.note(
      `the cluster has no history before revision ${begin} now, so watches from an etcd revision fail with COMPACTED`,
    );
  }

  /** Leaves out rules, quotas and offers if the cluster has a policy. They are counted in `found`. */
  async withoutPolicy<T extends { key: Uint8Array }>(records: readonly T[], found = this.#reserved) {
    const isReserved = ({ key }: T): boolean =>
      isPolicyOrSuccessorKey(latin1(key)) || latin1(key).startsWith(OFFER_PREFIX);
    for (const { key } of records.filter(isReserved)) found.add(key);
    if (found.count > 0) this.#hasPolicy ??= (await this.#kv.whoami().catch(nullBelowLevel))?.hasPolicy === true;
    return this.#hasPolicy ? records.filter((record) => !isReserved(record)) : records;
  }

  /** Leaves out the records that have a lease, or drops their lease. */
  async *withoutLeases(groups: AsyncIterable<RecordGroup>): AsyncGenerator<RecordGroup> {
    for await (const { records, share } of groups) {
      const kept = (await this.withoutPolicy(records)).flatMap(({ key, value, lease }) => {
        if (lease === undefined || this.leasedKeys !== "skip") return { key, value };
        this.leftOut.add(key);
        return [];
      });
      await this.prepareFor(kept);
      yield { records: kept, share };
    }
    await this.finish();
  }

  tellLeftOut(): void {
    const what = `${this.#hasPolicy ? "skipped" : "found"} ${this.#reserved} holding rules, quotas or offers`;
    if (this.#reserved.count > 0) this.note(`${what}; imported ${INERT_POLICY}`);
    if (this.leftOut.count === 0) return;
    const why =
      this.leasedKeys === "lease"
        ? "whose lease has ended in etcd"
        : "with a lease; --leased-keys permanent imports such keys without their lease, and --leased-keys ttl --ttl TIME those of a file with a new TTL";
    this.note(`skipped ${this.leftOut} ${why}`);
  }
}
