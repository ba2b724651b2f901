/**
 * Appends to an audit archive (docs/internals/archive-format.md). The caller has verified what it adds.
 *
 * Invariants:
 * 1. At most one process has the directory open. The OS releases the lock when that process exits or crashes.
 * 2. A record is on disk before the next one is begun, and a new file appears only with a complete header.
 * 3. After a failed call, `last` and `chain` match the files, and the call can be repeated.
 * 4. Only an unfinished last record is ever removed. A damaged file stays, and the log continues in a new one.
 */
import { existsSync } from "node:fs";
import { chmod, copyFile, mkdir, open, rename, rm } from "node:fs/promises";
import { basename, join } from "node:path";
import { Level } from "level";
import { syncFile, syncPath } from "../../platform/sync.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { concat, type Digest, EMPTY, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import { encodeLink, ViewChain } from "../../protocol/membership/view-chain.ts";
import { encodeMessage, type MessageOf } from "../../protocol/ordering/messages.ts";
import type { SnapshotSummary } from "../../server/snapshot/verify.ts";
import { digestAt, logName, logNumbers, OTHER_HISTORY_FILE, snapshotName, tailOf } from "./folder.ts";
import { FILE_BYTES, headBytes, recordBytes } from "./log-file.ts";

const LOCK_FOLDER = ".lock";
const DRAFT_FOLDER = ".drafts";

export interface WriterOptions {
  readonly crypto: Crypto;
  readonly directory: string;
  readonly clusterFile: ClusterFile;
  /** Reports damage, or leftovers of a crash. */
  readonly onRemark: (text: string) => void;
  /** Only for tests. */
  readonly fileBytes?: number | undefined;
}

/** A point at which another history conflicts with the archive, with the proof of that history. */
export interface OtherHistory extends HistoryPoint {
  readonly chain: ViewChain;
  readonly history: MessageOf<"HISTORY"> | null;
}

export class ArchiveWriter {
  readonly #options: WriterOptions;
  readonly #lock: Level;
  #last: HistoryPoint;
  #chain: ViewChain;
  #number = 0;
  /** The size of the newest file; null if it cannot be appended to. */
  #bytes: number | null = null;
  #begun = false;

  private constructor(options: WriterOptions, lock: Level) {
    const { genesis, view } = clusterOf(options.crypto, options.clusterFile);
    this.#options = options;
    this.#lock = lock;
    this.#last = { instance: 0, digest: genesis };
    this.#chain = ViewChain.of(view);
  }

  /** Creates the folder if necessary. @throws QuorateError STORAGE_LOCKED, STORAGE_FAILED, CLUSTER_MISMATCH */
  static async open(options: WriterOptions): Promise<ArchiveWriter> {
    const { directory } = options;
    await writing(directory, () => mkdir(directory, { recursive: true, mode: 0o700 }));
    const writer = new ArchiveWriter(options, await locked(directory));
    try {
      await writing(directory, () => writer.#resume());
      return writer;
    } catch (error) {
      await writer.close();
      throw error;
    }
  }

  get last(): HistoryPoint {
    return this.#last;
  }

  get chain(): ViewChain {
    return this.#chain;
  }

  /** False until the archive has a batch or a snapshot. */
  get begun(): boolean {
    return this.#begun;
  }

  get hasOtherHistory(): boolean {
    return existsSync(join(this.#options.directory, OTHER_HISTORY_FILE));
  }

  /**
   * The history digest after `instance`, or null if the archive lacks it. Reads the files for an instance below `last`.
   */
  async digestAt(instance: number): Promise<Digest | null> {
    if (instance === this.#last.instance) return this.#last.digest;
    return await digestAt(this.#options.crypto, this.#options.directory, { chain: this.#chain, instance });
  }

  /** `chain` must extend the archive's chain. @throws QuorateError STORAGE_FAILED, like every method that writes */
  async addViews(chain: ViewChain): Promise<void> {
    for (const link of chain.linksFrom(this.#chain.newest.id)) {
      if (this.#bytes !== null) await this.#add(recordBytes("link", encodeLink(link)));
      this.#chain = chain.upTo(this.#chain.newest.id + 1);
    }
  }

  /** `history` begins directly after the archive's end, and ends with `last`. */
  async addHistory(history: MessageOf<"HISTORY">, { instance, digest }: HistoryPoint): Promise<void> {
    const { fileBytes = FILE_BYTES } = this.#options;
    if (this.#bytes === null || this.#bytes >= fileBytes) await this.#nextFile(this.#last, null);
    await this.#add(recordBytes("history", encodeMessage(history)));
    this.#last = { instance, digest };
  }

  /** Continues the archive from the snapshot that `save` writes and verifies. */
  async addSnapshot(save: (path: string) => Promise<SnapshotSummary>): Promise<SnapshotSummary> {
    const summary = await this.#place(snapshotName(this.#number + 1), save);
    await this.#nextFile(summary, latin1(summary.sha256));
    return summary;
  }

  async addCopy(from: string, name: string): Promise<void> {
    await this.#place(name, async (draft) => {
      await copyFile(from, draft);
      await chmod(draft, 0o600);
    });
  }

  async addOtherHistory({ instance, digest, chain, history }: OtherHistory): Promise<void> {
    const head = headBytes(this.#options.clusterFile, chain, { number: 0, instance, digest, snapshot: null });
    const proof = history ? recordBytes("history", encodeMessage(history)) : EMPTY;
    await this.#place(OTHER_HISTORY_FILE, (draft) => writeAt(draft, null, concat([head, proof])));
  }

  async close(): Promise<void> {
    await this.#lock.close();
  }

  async #resume(): Promise<void> {
    const { crypto, directory, clusterFile, onRemark } = this.#options;
    const numbers = await logNumbers(directory);
    const tail = await tailOf(crypto, directory, { numbers, expected: clusterFile });
    await rm(join(directory, DRAFT_FOLDER), { recursive: true, force: true });
    this.#number = numbers.at(-1) ?? 0;
    if (tail) [this.#last, this.#chain, this.#begun] = [tail.last, tail.chain, true];
    if (this.#number === 0) return;
    const path = join(directory, logName(this.#number));
    const goesOn = `the log continues in a new file after instance ${this.#last.instance}`;
    if (tail?.number !== this.#number || tail.file.flaw?.type === "damaged") onRemark(`${path} is damaged; ${goesOn}`);
    else if (tail.file.ended) onRemark(`the files after ${path} are missing; ${goesOn}`);
    else {
      this.#bytes = tail.file.bytes;
      if (!tail.file.flaw) return;
      await this.#add(EMPTY);
      onRemark(`the last write to ${path} did not finish; its batches are fetched again`);
    }
  }

  async #nextFile({ instance, digest }: HistoryPoint, snapshot: Digest | null): Promise<void> {
    const number = this.#number + 1;
    const head = headBytes(this.#options.clusterFile, this.#chain, { number, instance, digest, snapshot });
    await this.#place(logName(number), (draft) => writeAt(draft, null, head));
    // The end record is optional: it only helps to detect the loss of later files.
    if (this.#bytes !== null) await this.#add(recordBytes("end", EMPTY)).catch(() => {});
    [this.#number, this.#bytes, this.#last, this.#begun] = [number, head.length, { instance, digest }, true];
  }

  async #add(bytes: Uint8Array): Promise<void> {
    const path = join(this.#options.directory, logName(this.#number));
    const at = this.#bytes as number;
    await writing(path, () => writeAt(path, at, bytes));
    this.#bytes = at + bytes.length;
  }

  /** Calls `write` to create a temporary file, then syncs the file and moves it into the archive. */
  async #place<T>(name: string, write: (draft: string) => Promise<T>): Promise<T> {
    const { directory } = this.#options;
    const drafts = join(directory, DRAFT_FOLDER);
    const draft = join(drafts, basename(name));
    return await writing(join(directory, name), async () => {
      try {
        await mkdir(drafts, { recursive: true, mode: 0o700 });
        const result = await write(draft);
        await syncPath(draft);
        await rename(draft, join(directory, name));
        await syncPath(directory);
        return result;
      } finally {
        await rm(drafts, { recursive: true, force: true });
      }
    });
  }
}

/** Overwrites the file from offset `at`, dropping leftovers of a failed write. Creates the file if `at` is null. */
async function writeAt(path: string, at: number | null, bytes: Uint8Array): Promise<void> {
  const file = await open(path, at === null ? "w" : "r+", 0o600);
  const from = at ?? 0;
  try {
    await file.truncate(from);
    for (let done = 0; done < bytes.length;) {
      done += (await file.write(bytes, done, bytes.length - done, from + done)).bytesWritten;
    }
    await syncFile(file);
  } finally {
    await file.close();
  }
}

async function writing<T>(path: string, write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).syscall === undefined) throw cause;
    throw new QuorateError("STORAGE_FAILED", `${path} cannot be written ${systemCause(cause)}`, {}, cause);
  }
}

/** Node.js has no file locks, but LevelDB takes one. */
async function locked(directory: string): Promise<Level> {
  const lock = new Level(join(directory, LOCK_FOLDER));
  try {
    await lock.open();
    return lock;
  } catch (error) {
    const cause = ((error as Error).cause ?? error) as NodeJS.ErrnoException;
    if (cause.code === "LEVEL_LOCKED") {
      const todo = "stop it, or choose another directory";
      throw new QuorateError(
        "STORAGE_LOCKED",
        `another kv audit follow is writing to ${directory}; ${todo}`,
        {},
        cause,
      );
    }
    const why = `cannot be locked (${cause.message.split(": ").at(-1)})`;
    const todo = `check free space and write permission; you can delete its ${LOCK_FOLDER} while kv audit follow is not running`;
    throw new QuorateError("STORAGE_FAILED", `${directory} ${why}; ${todo}`, {}, cause);
  }
}
