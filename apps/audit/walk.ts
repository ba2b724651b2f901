/**
 * Verifies an archive from its first file to its last, and executes it (protocol section 12, "Audit"). Memory holds one
 * file, and the same in-memory state as a replica; values are in a temporary directory.
 *
 * Invariants:
 * 1. A batch is executed only if a certificate of its view proves it, and only on the state after the batch before it.
 * 2. Without findings, every instance from the beginning of the archive to its end was executed.
 * 3. A finding does not end the walk: it continues with the next file, and executes again from the next snapshot.
 * 4. With a trusted cluster file, only signatures show a contradiction. Whatever else does not fit is damage.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { type Digest, latin1 } from "../../protocol/base/bytes.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import type { HistoryPoint, Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type Cluster, clusterOf } from "../../protocol/membership/cluster.ts";
import { findUnhashedEdit } from "../../protocol/membership/cluster-edits.ts";
import { decidedBy, followLinks, ViewChain } from "../../protocol/membership/view-chain.ts";
import { decodeBatch } from "../../protocol/ordering/batch.ts";
import type { ProvenBatch } from "../../server/recovery/segments.ts";
import { provenBatches } from "../../server/snapshot/history-proof.ts";
import type { ScratchState } from "../../server/snapshot/scratch-state.ts";
import { hasPresentVoters, rivalLink } from "../../server/snapshot/standing.ts";
import { verifySnapshot } from "../../server/snapshot/verify.ts";
import { firstState, lackingFile } from "./first-state.ts";
import { logName, OTHER_HISTORY_FILE, snapshotName, type Tail } from "./folder.ts";
import { historyIn, type LogFile, readLogFile, type Start } from "./log-file.ts";
import { type Audited, Replay } from "./replay.ts";

/** State changes are flushed after this many bytes of batches. */
const UNWRITTEN_BYTES_MAX = 4 * 1024 * 1024;

export interface Finding {
  readonly type: "gap" | "missing" | "damage" | "unproven" | "unexecuted" | "contradiction" | "former";
  readonly text: string;
  /** The range of instances that are missing or were not executed. */
  readonly from?: number;
  readonly to?: number;
}

export interface Moment {
  readonly instance: number;
  readonly revision: number;
  readonly timeMs: number;
}

/** A range of executed instances: from `after` (exclusive) to `last`. */
export interface Stretch {
  readonly after: Moment;
  readonly last: Moment;
  /** True if the proof of its snapshot or of its last batch needs retired keys, so the range could be forged. */
  readonly restsOnOldKeys: boolean;
}

export interface Visitor {
  begin?(replay: Replay): void;
  /** Called after each batch; returning false ends the walk. */
  batch(audited: readonly Audited[], replay: Replay): boolean | Promise<boolean>;
  end?(stretch: Stretch): void;
  finding(finding: Finding): void;
  /** Reports a harmless or unavoidable irregularity. */
  remark(text: string): void;
}

export interface Archive {
  readonly crypto: Crypto;
  readonly directory: string;
  /** File numbers in ascending order, without files that `kv audit follow` adds later. */
  readonly numbers: readonly number[];
  readonly tail: Tail;
  /** The views that are known without the archive. Null if no cluster file was given: then the archive is trusted. */
  readonly known: ViewChain | null;
}

/** Known views take precedence, so that old keys cannot replace them. */
export function viewsOf({ crypto, tail, known }: Archive): ViewChain {
  if (!known) return tail.chain;
  return known.newest.id >= tail.chain.newest.id || rivalLink(crypto, known, tail.chain) ? known : tail.chain;
}

/** @throws QuorateError LEVEL_UNKNOWN, MEMORY_FULL; STORAGE_FAILED if `scratchParent` is out of space */
export async function walk(archive: Archive, scratchParent: string, visitor: Visitor): Promise<void> {
  const walking = new Walk(archive, scratchParent, visitor);
  try {
    await walking.run();
  } finally {
    await walking.close();
  }
}

function momentOf({ executor: { applied, revision } }: Replay): Moment {
  return { instance: applied.instance, revision, timeMs: applied.timestampMs };
}

function instancesText(from: number, to: number): string {
  return from === to ? `instance ${from}` : `instances ${from} to ${to}`;
}

interface Running {
  readonly replay: Replay;
  readonly state: ScratchState;
  readonly start: Omit<Stretch, "last">;
  endsWithOldKeys: boolean;
}

class Walk {
  readonly #archive: Archive;
  readonly #scratchParent: string;
  readonly #visitor: Visitor;
  readonly #cluster: Cluster;
  readonly #chain: ViewChain;
  readonly #linked: ReadonlyMap<number, Digest>;
  #other: OtherHistoryCheck | null = null;
  #at: HistoryPoint | null = null;
  /** False while `#at` is only the claim of a file's header. */
  #isProven = false;
  #running: Running | null = null;
  #executed: Moment | null = null;
  #unexecutedFrom: number | null = null;
  #unwrittenBytes = 0;
  /** Whether `#at` is certified by current keys. */
  #isCurrent = true;
  #stopped = false;
  #hasFindings = false;

  constructor(archive: Archive, scratchParent: string, visitor: Visitor) {
    const { crypto, tail } = archive;
    this.#archive = archive;
    this.#scratchParent = scratchParent;
    this.#visitor = visitor;
    this.#cluster = clusterOf(crypto, tail.clusterFile);
    this.#chain = viewsOf(archive);
    this.#linked = collectLinkedDigests(crypto, this.#chain);
  }

  async run(): Promise<void> {
    await this.#readOtherHistory();
    await this.#readFiles();
    // Only the rest of the log could confirm this part. That is no finding, because true archives have such parts too.
    if (this.#stopped && this.#running?.endsWithOldKeys) {
      const why = "is signed by keys that were replaced, so anyone who kept them could have forged it";
      this.#visitor.remark(`the log up to instance ${this.#at?.instance} ${why}; confirm it with kv audit check`);
    }
    if (!this.#other) return;
    const { conflict } = this.#other;
    if (conflict !== null) this.#reportOtherHistory(conflict);
    else this.#find("damage", `${OTHER_HISTORY_FILE} proves no conflict with the part of the log that was verified`);
  }

  async #readFiles(): Promise<void> {
    const { crypto, directory, numbers, tail } = this.#archive;
    const rival = rivalLink(crypto, this.#chain, tail.chain);
    if (rival)
      this.#find("contradiction", `its reconfiguration at instance ${rival.instance} conflicts with the known one`);
    let expected = 1;
    for (const number of numbers) {
      if (number > expected) {
        const names =
          number === expected + 1 ? `${logName(expected)} is` : `${logName(expected)} to ${logName(number - 1)} are`;
        this.#find("missing", `${names} missing`);
      }
      await this.#file(number);
      if (this.#stopped) return;
      expected = number + 1;
    }
    await this.#interrupt();
    if (tail.file.ended && !existsSync(join(directory, logName(tail.number + 1))) && tail.number + 1 === expected) {
      this.#find("missing", `the files after ${logName(tail.number)} are missing`);
    }
    if (!this.#isCurrent) {
      const why = `keys that are no longer in view ${this.#chain.newest.id}, so anyone who kept them could have forged it`;
      this.#find("former", `the end of the archive is proven only by ${why}; kv audit follow brings it up to date`);
    }
    // Without a batch there is no certificate, whose keys would show that the archive is outdated.
    if (!this.#hasFindings && this.#at?.instance === 0 && this.#chain.newest.id > 0) {
      const why = `the archive has no instances, but the cluster has reached view ${this.#chain.newest.id}`;
      this.#find("missing", `${why}; kv audit follow brings it up to date`);
    }
    // Auditors compare their archives by the end of the newest file, so the replay must have ended there too.
    if (!this.#hasFindings && this.#at?.instance !== tail.last.instance) {
      const ends = `ends at instance ${tail.last.instance}, but other files continue to instance ${this.#at?.instance}`;
      this.#find("damage", `${logName(tail.number)} ${ends}; kv audit follow brings it up to date`);
    }
  }

  async close(): Promise<void> {
    await this.#running?.state.close();
    this.#running = null;
  }

  #find(type: Finding["type"], text: string, range?: { from: number; to: number }): void {
    this.#hasFindings = true;
    this.#visitor.finding({ type, text, ...range });
  }

  /** Reports two parts that do not fit together. Unless both are signed, the archive's holder may have caused that. */
  #reportMismatch(text: string, areSigned: boolean): void {
    this.#find(areSigned || !this.#archive.known ? "contradiction" : "damage", text);
  }

  async #readOtherHistory(): Promise<void> {
    const { crypto, directory, known } = this.#archive;
    const path = join(directory, OTHER_HISTORY_FILE);
    if (!existsSync(path)) return;
    const file = await readLogFile(path);
    if (known) this.#other = new OtherHistoryCheck(crypto, this.#chain, file);
    else this.#reportOtherHistory(file.head?.start.instance ?? null);
  }

  #reportOtherHistory(instance: number | null): void {
    const where = instance === null ? "" : ` up to instance ${instance}`;
    this.#find("contradiction", `kv audit follow received a conflicting history${where}; see ${OTHER_HISTORY_FILE}`);
  }

  async #file(number: number): Promise<void> {
    const { crypto, directory, tail, known } = this.#archive;
    const name = logName(number);
    const isTail = number === tail.number;
    const file = await readLogFile(join(directory, name), isTail ? tail.file.bytes : undefined);
    const { head } = file;
    const flaw = file.flaw ?? (isTail ? tail.file.flaw : null);
    if (!head) return this.#find("damage", `${name}: ${flaw?.text}`);
    if (head.start.number !== number || head.clusterFile.clusterId !== tail.clusterFile.clusterId) {
      return this.#find("damage", `${name} has the wrong file number or cluster id in its header`);
    }
    const edit = known && findUnhashedEdit(tail.clusterFile, head.clusterFile);
    if (edit) this.#find("damage", `${name} has another cluster file than the specified one: ${edit}`);
    await this.#start(head.start, file.histories[0]);
    let previous: HistoryPoint = head.start;
    for (const content of file.histories) {
      const history = historyIn(content);
      const proven = history ? provenBatches(crypto, this.#chain, history) : [];
      const from = `its log from instance ${previous.instance + 1} on`;
      if (!history?.proof || proven.length === 0 || proven.length < history.batches.length) {
        return this.#find("unproven", `${name}: no valid certificate proves ${from}`);
      }
      if (history.from !== previous.instance + 1 || history.previous !== previous.digest) {
        const areSigned = history.from === previous.instance + 1 && previous !== head.start;
        return this.#reportMismatch(`${name}: ${from} does not continue the preceding history`, areSigned);
      }
      const isCurrent = hasPresentVoters(this.#chain, history.proof.certificate);
      for (const batch of proven) {
        this.#other?.compare(batch, history.proof.certificate.view);
        await this.#batch(batch, isCurrent);
        if (this.#stopped) return;
        previous = batch;
      }
      // A repeated instance may belong to another history, so only a certificate for the end of the log counts.
      if (previous.instance === this.#at?.instance) this.#isCurrent = isCurrent;
    }
    if (flaw?.type === "cut")
      this.#visitor.remark(`${name}: ${flaw.text}, which is normal during a write or after a crash`);
    else if (flaw) this.#find("damage", `${name}: ${flaw.text}`);
  }

  /** A file repeats instances if the previous file was damaged when this one was created. */
  async #start(start: Start, firstRecord: Uint8Array | undefined): Promise<void> {
    const { number, instance, digest, snapshot } = start;
    const at = this.#at;
    if (at && instance < at.instance) return;
    if (at && instance === at.instance && digest !== at.digest) {
      await this.#reportFork(instance, this.#isProven && this.#proves(firstRecord, start));
    }
    if (at && instance === at.instance && (this.#running || snapshot === null)) return;
    await this.#interrupt();
    const from = (at?.instance ?? 0) + 1;
    // File numbers are not signed, so file 1 may have been given a predecessor.
    const isFirst = number <= 1 && at === null;
    if (instance >= from && (!isFirst || snapshot === null)) {
      this.#find("gap", `the archive is missing ${instancesText(from, instance)}`, { from, to: instance });
    }
    this.#at = { instance, digest };
    this.#isProven = false;
    try {
      if (snapshot !== null) await this.#fromSnapshot(start);
      else if (instance === 0) await this.#fromFirstState(digest);
    } catch (error) {
      if (!(error instanceof QuorateError) || !["SNAPSHOT_INVALID", "CONFIG_INVALID"].includes(error.code)) throw error;
      this.#find("damage", error.message);
    }
  }

  /** Whether the record has certified batches that directly follow this point. */
  #proves(record: Uint8Array | undefined, { instance, digest }: HistoryPoint): boolean {
    const history = record && historyIn(record);
    if (history?.from !== instance + 1 || history.previous !== digest) return false;
    return provenBatches(this.#archive.crypto, this.#chain, history).length > 0;
  }

  async #fromFirstState(digest: Digest): Promise<void> {
    if (digest !== this.#cluster.genesis)
      return this.#find("damage", "the start of the log does not match the archive's cluster file");
    const options = { ...this.#archive, clusterFile: this.#archive.tail.clusterFile };
    const lacking = lackingFile(options);
    if (lacking) return this.#find("missing", `${lacking} is missing; it contains the cluster's initial state`);
    const state = await firstState(options, this.#scratchParent);
    await this.#begin(state, { instance: 0, digest, timestampMs: 0 }, false);
  }

  async #fromSnapshot(start: Start): Promise<void> {
    const { crypto, directory, tail } = this.#archive;
    const name = snapshotName(start.number);
    const file = join(directory, name);
    if (!existsSync(file)) return this.#find("missing", `${name} is missing`);
    const trusted = { clusterFile: tail.clusterFile, known: this.#chain };
    const { summary, state } = await verifySnapshot({ file, crypto, ...trusted, scratchParent: this.#scratchParent });
    const { instance, digest, timestampMs, revision, standing } = summary;
    const fits = latin1(summary.sha256) === start.snapshot && instance === start.instance && digest === start.digest;
    if (!fits || standing === "unproven") {
      await state.close();
      return this.#find("damage", `${name} is not the proven snapshot with which ${logName(start.number)} begins`);
    }
    this.#other?.compare(summary, summary.view.id);
    const earlier = this.#executed;
    if (earlier && (revision < earlier.revision || timestampMs < earlier.timeMs)) {
      this.#find("contradiction", `${name} has a lower revision or an earlier time than the log before it`);
    }
    this.#isCurrent = standing === "current";
    if (!this.#isCurrent) {
      this.#visitor.remark(
        `${name} is signed by keys that were replaced, so anyone who kept them could have forged it`,
      );
    }
    await this.#begin(state, { instance, digest, timestampMs }, !this.#isCurrent);
  }

  /** A root confirms entries, but not the memory of the executor that wrote them. So this loads a new one. */
  async #begin(state: ScratchState, applied: Position, restsOnOldKeys: boolean): Promise<void> {
    try {
      const replay = new Replay({ crypto: this.#archive.crypto, cluster: this.#cluster, stored: state, applied });
      const { loader } = replay.executor;
      for await (const [key, value] of state.entries()) {
        if (!loader.isStray(key)) loader.load(key, value);
        requireHeapRoom();
      }
      this.#running = { replay, state, start: { after: momentOf(replay), restsOnOldKeys }, endsWithOldKeys: false };
      this.#isProven = true;
      this.#visitor.begin?.(replay);
    } catch (error) {
      await state.close();
      throw error;
    }
  }

  async #batch(proven: ProvenBatch, isCurrent: boolean): Promise<void> {
    const { instance, digest } = proven;
    const at = this.#at as HistoryPoint;
    if (instance < at.instance) return;
    const known = instance === at.instance ? at.digest : (this.#linked.get(instance) ?? digest);
    if (known !== digest) await this.#reportFork(instance, this.#isProven || instance > at.instance);
    if (instance === at.instance) return;
    if (!(await this.#execute(proven))) this.#unexecutedFrom ??= instance;
    if (this.#running) this.#running.endsWithOldKeys = !isCurrent;
    this.#at = { instance, digest };
    this.#isProven = true;
  }

  async #reportFork(instance: number, areSigned: boolean): Promise<void> {
    const what = areSigned ? "quorums have signed two conflicting histories" : "a file's header names another history";
    this.#reportMismatch(`${what} up to instance ${instance}`, areSigned);
    await this.#interrupt();
  }

  async #execute({ instance, digest, bytes }: ProvenBatch): Promise<boolean> {
    if (!this.#running) return false;
    const { replay, state } = this.#running;
    const { executor } = replay;
    const batch = decoded(() => decodeBatch(this.#archive.crypto, bytes));
    const isPossible =
      !isRejection(batch) && batch.instance === instance && batch.timestampMs >= executor.applied.timestampMs;
    // The replayed view must be the one that certified this batch; an earlier batch may have replaced it.
    if (!isPossible || executor.view.digest !== this.#chain.at(instance).digest) {
      this.#find("contradiction", `no correct member could have voted for the batch of instance ${instance}`);
      await this.#interrupt();
      return false;
    }
    this.#stopped = !(await this.#visitor.batch(replay.execute(batch, digest), replay));
    requireHeapRoom();
    this.#unwrittenBytes += bytes.length;
    if (this.#unwrittenBytes < UNWRITTEN_BYTES_MAX) return true;
    await state.write(executor.takeGroup()?.changes ?? []);
    executor.groupDurable();
    this.#unwrittenBytes = 0;
    return true;
  }

  /** Ends the current range of consecutive instances, whether or not they could be executed. */
  async #interrupt(): Promise<void> {
    const [from, to] = [this.#unexecutedFrom, this.#at?.instance ?? 0];
    this.#unexecutedFrom = null;
    if (from !== null)
      this.#find("unexecuted", `the archive has no base state to replay ${instancesText(from, to)}`, { from, to });
    if (!this.#running) return;
    const { replay, start, endsWithOldKeys } = this.#running;
    this.#executed = momentOf(replay);
    const restsOnOldKeys = start.restsOnOldKeys || endsWithOldKeys;
    this.#visitor.end?.({ after: start.after, last: this.#executed, restsOnOldKeys });
    await this.close();
  }
}

/** The history digests that the view links prove, by instance. */
function collectLinkedDigests(crypto: Crypto, chain: ViewChain): Map<number, Digest> {
  const digests = new Map<number, Digest>();
  for (const link of chain.linksFrom(0)) {
    digests.set(link.instance - 1, link.previous).set(link.instance, decidedBy(crypto, chain.genesis.cluster, link));
  }
  return digests;
}

/**
 * Checks the evidence that a follower has left of a conflicting history (docs/internals/archive-format.md). Anyone can
 * put that file into an archive, so only its signatures count, and only against other signatures.
 */
class OtherHistoryCheck {
  readonly #chain: ViewChain;
  readonly #digests: Map<number, Digest>;
  #conflict: number | null;

  /** `own` has the views with which the archive is verified. */
  constructor(crypto: Crypto, own: ViewChain, { links, histories: [content] }: LogFile) {
    const first = ViewChain.of(own.genesis);
    const linked = followLinks(crypto, first, links);
    this.#chain = isRejection(linked) ? first : linked;
    this.#digests = collectLinkedDigests(crypto, this.#chain);
    this.#conflict = rivalLink(crypto, own, this.#chain)?.instance ?? null;
    const history = content && historyIn(content);
    if (!history) return;
    const proven = provenBatches(crypto, this.#chain, history);
    if (proven.length > 0) this.#digests.set(history.from - 1, history.previous);
    for (const { instance, digest } of proven) this.#digests.set(instance, digest);
  }

  /** An instance up to which two histories are proven, or null if none was found yet. */
  get conflict(): number | null {
    return this.#conflict;
  }

  /** Compares a point of the archive that the members of `view` have signed. */
  compare({ instance, digest }: HistoryPoint, view: number): void {
    const differs = (this.#digests.get(instance) ?? digest) !== digest;
    const outlastsView = instance > (this.#chain.linkFrom(view)?.instance ?? instance);
    if (differs || outlastsView) this.#conflict ??= instance;
  }
}
