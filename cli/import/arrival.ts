/**
 * Steps that all imports share: raise the cluster's revision above etcd's, make leased keys permanent only on request,
 * and warn before the first value is overwritten with an empty one.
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
import type { ImportRecord, RecordGroup } from "./records.ts";

export const LEASED_KEYS = ["lease", "skip", "permanent", "ttl"] as const;

export interface ArrivalOptions {
  /**
   * By default, keys with a lease are skipped, and those that only show their time left are imported with a warning.
   */
  readonly leasedKeys: (typeof LEASED_KEYS)[number] | undefined;
  /**
   * The TTL of keys that expire in the source, in seconds. Without it, "ttl" means that all keys get the one of
   * `--ttl`.
   */
  readonly leasedTtl?: number | undefined;
  readonly keepRevision: boolean;
  readonly yes?: boolean | undefined;
}

/**
 * The revision is raised to a multiple of this, at least half a step above etcd's. That leaves room for later etcd
 * writes, and keeps repeated imports from raising it again.
 */
const REVISION_STEP = 1_000_000_000;
const READS_IN_FLIGHT_MAX = 64;

const ALL_EXPIRE =
  "permanent keys get the TTL of --ttl too, and will be deleted; to keep them, import again with only --leased-ttl TIME";
const TIME_LEFT_IS_LOST =
  "keys that expire lose their time left, and become permanent without --ttl; use --leased-ttl TIME or --leased-keys skip";

const nullBelowLevel = (error: QuorateError) => (error.code === "LEVEL_TOO_LOW" ? null : Promise.reject(error));

export function emptyingWarning(command: "import" | "restore", firstKey: string): string {
  return `the ${command} is about to overwrite values with empty ones, beginning with ${firstKey}`;
}

export const INERT_POLICY = "rules and quotas have no effect, so set them with kv rule set and kv rule quota";

export class Arrival {
  readonly leasedKeys: ArrivalOptions["leasedKeys"];
  readonly leasedTtl: number | undefined;
  readonly leftOut = new NamedKeys();
  /** True if the source has data that the import could not read. */
  incomplete = false;
  readonly #reserved = new NamedKeys();
  #hasPolicy: boolean | undefined;
  readonly #kv: BytesKv;
  readonly #io: Io;
  readonly #yes: boolean;
  #begin: number;
  /** The revision to raise the cluster to; 0 unless the source is from etcd. */
  #wantedBegin = 0;
  #checksEmptyValues = true;
  #sawValue = false;
  #sawRecord = false;
  #warnedOfExpiry = false;

  constructor(kv: BytesKv, io: Io, { leasedKeys, leasedTtl, keepRevision, yes = false }: ArrivalOptions) {
    this.#yes = yes;
    this.leasedKeys = leasedKeys;
    this.leasedTtl = leasedTtl;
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
    if (etcdRevision > 0)
      this.#wantedBegin = Math.max(this.#wantedBegin, Math.ceil(etcdRevision / REVISION_STEP + 0.5) * REVISION_STEP);
  };

  /** Call if the source turns out to lack keys. The revision is then raised only if that deletes no history. */
  readonly spareHistory = async (why: string): Promise<void> => {
    if (!(await this.risksHistory())) return;
    this.#begin = Number.POSITIVE_INFINITY;
    this.note(`${why}, so the cluster keeps its history, and its revision is not raised above etcd's`);
  };

  /**
   * Whether the next write would delete history. It would not in a new cluster, or in one that an earlier import has
   * raised.
   */
  readonly risksHistory = async (): Promise<boolean> => {
    if (this.#wantedBegin <= this.#begin) return false;
    const history = await this.#kv.historyState().catch(nullBelowLevel);
    if (history === null || history.oldest < this.#wantedBegin) return history?.revision !== 0n;
    this.#begin = this.#wantedBegin;
    return false;
  };

  /** Call at the end of the source. @throws QuorateError */
  async finish(): Promise<void> {
    if (!this.#sawRecord) await this.spareHistory("there is no key to import");
    await this.#raiseRevision();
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
    await this.#raiseRevision();
  }

  async #warnOfEmptying(records: readonly KeyValue[]): Promise<void> {
    const unreadable = (error: QuorateError) => (error.code === "NOT_PERMITTED" ? undefined : Promise.reject(error));
    const present = await Promise.all(records.map(({ key }) => this.#kv.get(key).catch(unreadable)));
    const at = present.findIndex((entry) => entry !== null && entry?.value.length !== 0);
    const lost = records[at];
    if (!lost) return;
    this.#checksEmptyValues = false;
    const key = printable(lost.key.subarray(0, 100));
    const keysOnly = this.#wantedBegin > 0 && !this.#sawValue;
    const hint = keysOnly ? "; a file from etcdctl must be written without --keys-only" : "";
    const which = present[at] ? key : `${key}, which this client cannot read`;
    this.note(`warning: ${emptyingWarning("import", which)}${hint}`);
    if (keysOnly && !this.#yes && this.#io.stdin.isTTY && this.#io.stderr.isTTY)
      await ask(this.#io, ["overwrite values with empty ones"], { question: "continue?" });
  }

  async #raiseRevision(): Promise<void> {
    const begin = this.#wantedBegin;
    if (begin <= this.#begin) return;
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

  /** Leaves out the records that expire, drops their lease, or replaces it with a TTL. */
  async *withoutLeases(groups: AsyncIterable<RecordGroup>): AsyncGenerator<RecordGroup> {
    for await (const { records, share } of groups) {
      const kept = (await this.withoutPolicy(records)).flatMap((record) => this.#withoutLease(record));
      await this.prepareFor(kept);
      yield { records: kept, share };
    }
    await this.finish();
  }

  #withoutLease({ key, value, lease, hasTimeLeft }: KeyValue): ImportRecord[] {
    const { leasedKeys, leasedTtl } = this;
    if (lease === undefined && !hasTimeLeft) {
      if (leasedKeys === "ttl" && leasedTtl === undefined) this.#warnOfExpiry(key, ALL_EXPIRE);
      return [{ key, value }];
    }
    if (leasedKeys === "skip" || (leasedKeys === undefined && lease !== undefined)) {
      this.leftOut.add(key);
      return [];
    }
    if (leasedKeys === undefined) this.#warnOfExpiry(key, TIME_LEFT_IS_LOST);
    return [{ key, value, ttl: leasedTtl }];
  }

  #warnOfExpiry(key: Uint8Array, text: string): void {
    if (!this.#warnedOfExpiry) this.note(`warning: beginning with ${printable(key.subarray(0, 100))}, ${text}`);
    this.#warnedOfExpiry = true;
  }

  tellLeftOut(): void {
    const what = `${this.#hasPolicy ? "skipped" : "found"} ${this.#reserved} holding rules, quotas or offers`;
    if (this.#reserved.count > 0) this.note(`${what}; imported ${INERT_POLICY}`);
    if (this.leftOut.count === 0) return;
    const why =
      this.leasedKeys === "lease"
        ? "whose lease has ended in etcd"
        : "with a lease; --leased-keys permanent imports such keys without their lease, and --leased-ttl TIME with a new TTL";
    this.note(`skipped ${this.leftOut} ${why}`);
  }
}
