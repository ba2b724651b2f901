/**
 * The data directory on a file system, with stores on LevelDB (protocol section 6; docs/internals/formats.md). Every
 * write is synced, because a crash could otherwise leave a gap between writes. LevelDB's lock keeps a second server
 * out.
 */

import { chmod, mkdir, readdir, readFile, rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { mountInTheWay } from "../../platform/mount-points.ts";
import { syncPath, writeSynced } from "../../platform/sync.ts";
import { fromHex, latin1 } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { DiskObserver } from "../base/byte-store.ts";
import { type ByteStore, damaged } from "../base/byte-store.ts";
import type { OpenStorage } from "../base/contract.ts";
import { exists, inodeOf, isMissing, nullOn, sizeBytes, textOf } from "../base/files.ts";
import {
  KEPT_HISTORY_NOTE,
  type KeptHistory,
  keptHistoryText,
  parseKeptHistory,
  surplusAside,
} from "../base/kept-history.ts";
import { damageIn } from "../leveldb/damaged-files.ts";
import { lockedError, systemError } from "../leveldb/errors.ts";
import { lockClosed, lockHere } from "../leveldb/lock-probe.ts";
import { misplacedVersions, noteOrder } from "../leveldb/older-versions.ts";
import { QuietStore } from "../leveldb/quiet-store.ts";
import { FILE_BYTES, SplitStore } from "../leveldb/split-store.ts";
import { LevelStore, memtableBytes, scaleFor } from "../leveldb/store.ts";
import type { Directory, StoreDirectory } from "./directory.ts";
import { openDirectory } from "./open.ts";
import { recoveredIn } from "./recovered.ts";

/** Written by `kv init`: the replica has never voted. The server deletes it when it has created the journal. */
export const FOUNDING_MARKER = "founding.json";

const ASIDE = "aside";
const VIEWS = "VIEWS";

export const openStorage: OpenStorage = async ({ directory, founding, observer, reserveBytes = 0 }) => {
  const { stores: recovered, reported } = await recoveredIn(directory);
  const opened = new DataDirectory(directory, memtableBytes(founding.replica), {
    observer,
    scale: scaleFor(reserveBytes),
  });
  const storage = await openDirectory(opened, { founding, crypto: nodeCrypto, recovered });
  await reported();
  return storage;
};

/**
 * Creates a data directory (mode 0700) for a new replica of the cluster with this id (64 hexadecimal digits). The
 * directory contains only the marker file, which allows a server to create the stores of a new replica there.
 * @throws QuorateError DIRECTORY_EXISTS if the directory is not empty, STORAGE_FAILED
 */
export async function prepareDirectory(options: { directory: string; clusterId: string }): Promise<void> {
  const { directory, clusterId } = options;
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await chmod(directory, 0o700);
    if ((await readdir(directory)).length > 0) {
      throw new QuorateError("DIRECTORY_EXISTS", `${directory} is not empty; choose another data directory`, {
        directory,
      });
    }
    await writeSynced(join(directory, FOUNDING_MARKER), `${JSON.stringify({ format: 1, clusterId })}\n`, "wx");
    await syncPath(directory);
  } catch (cause) {
    if (cause instanceof QuorateError) throw cause;
    throw new QuorateError(
      "STORAGE_FAILED",
      `the data directory ${directory} cannot be prepared: ${textOf(cause)}`,
      { directory },
      cause,
    );
  }
}

async function replaceFile(folder: string, name: string, content: string | Uint8Array): Promise<void> {
  await writeSynced(join(folder, `${name}.new`), content);
  await rename(join(folder, `${name}.new`), join(folder, name));
  await syncPath(folder);
}

class DataDirectory implements Directory {
  readonly #path: string;
  readonly #memtableBytes: number;
  readonly #observer: DiskObserver | undefined;
  readonly #scale: number;
  /** The journal that could not be opened because it is damaged. Unlike an open one, nothing locks it. */
  #unopened: { readonly inode: number | null } | null = null;

  constructor(
    path: string,
    memtableBytes: number,
    { observer, scale }: { observer: DiskObserver | undefined; scale: number },
  ) {
    this.#scale = scale;
    this.#observer = observer;
    this.#path = path;
    this.#memtableBytes = memtableBytes;
  }

  async marker() {
    const text = await this.#try("read", () =>
      readFile(join(this.#path, FOUNDING_MARKER), "utf8").catch(nullOn("ENOENT")),
    );
    if (text === null) return null;
    try {
      const { format, clusterId } = JSON.parse(text) as { format?: unknown; clusterId?: unknown };
      if (format === 1 && typeof clusterId === "string") return { cluster: latin1(fromHex(clusterId)) };
    } catch {
      // Reported below, like any other invalid marker.
    }
    throw new QuorateError(
      "STORAGE_FAILED",
      `${join(this.#path, FOUNDING_MARKER)} is not what \`kv init\` writes; if this is the right data directory, delete that file`,
      { file: FOUNDING_MARKER },
    );
  }

  async removeMarker(): Promise<void> {
    await this.#try("written", async () => {
      await rm(join(this.#path, FOUNDING_MARKER), { force: true });
      await syncPath(this.#path);
    });
  }

  exists(place: StoreDirectory): Promise<boolean> {
    return this.#try("read", () => exists(join(this.#path, place)));
  }

  async open(place: "journal" | "state" | "staging"): Promise<ByteStore> {
    await this.#try("written", () => this.#make());
    if (place !== "journal") return this.#open(place);
    const inode = await this.#journalInode();
    const release = await this.#lockHere();
    try {
      return await this.#open(place, release);
    } catch (error) {
      release();
      if (hasCode(error, "STORAGE_DAMAGED")) this.#unopened = { inode };
      throw error;
    }
  }

  async #open(place: "journal" | "state" | "staging", onClosed?: () => void): Promise<ByteStore> {
    const path = join(this.#path, place);
    const damage = await this.#try("read", () => damageIn(path, { needsLastWrites: place === "journal" }));
    if (damage) throw damaged(place, damage);
    // See older-versions.ts. The journal needs no check: it is read in ranges, which always give the newest version.
    const misplaced = place === "journal" ? null : await this.#try("read", () => misplacedVersions(path));
    const opened = await LevelStore.open(place, path, this.#memtableBytes, this.#scale);
    opened.onClosed = onClosed;
    try {
      // LevelDB renames CURRENT and deletes the old file list and log files without syncing the store's directory.
      await this.#try("written", () => syncPath(path));
      await this.#try("written", () => syncPath(this.#path));
      if (misplaced && misplaced.length > 0) await opened.write(misplaced);
      if (misplaced) await this.#try("written", () => noteOrder(path));
      const store = await SplitStore.open(place, path, opened, { fileBytes: FILE_BYTES * this.#scale });
      return new QuietStore(store, place, this.#observer);
    } catch (error) {
      await opened.close();
      throw error;
    }
  }

  async #lockHere(): Promise<() => void> {
    const release = await this.#try("read", async () => lockHere(this.#path));
    if (!release) throw this.#locked();
    return release;
  }

  #locked(): QuorateError {
    return lockedError("journal", join(this.#path, "journal"));
  }

  #journalInode(): Promise<number | null> {
    return this.#try("read", () => inodeOf(join(this.#path, "journal")));
  }

  /** A path that mkdir reports as missing is unreadable, not damaged: it may link to an unmounted disk. */
  async #make(): Promise<void> {
    try {
      await mkdir(this.#path, { recursive: true, mode: 0o700 });
    } catch (cause) {
      throw isMissing(cause) ? this.#unreadable(cause) : cause;
    }
  }

  /** No other server may have the store open. The journal's lock covers all stores. */
  async setAside(place: "journal" | "state"): Promise<string | null> {
    const unopened = this.#unopened;
    this.#unopened = null;
    if (!unopened) return this.#moveAside(place);
    const releaseHere = await this.#lockHere();
    // If the lock cannot be tested, as without links, the repair goes ahead.
    const release = await lockClosed(this.#path, "journal").catch(() => undefined);
    try {
      // A server that started at the same time may have replaced the damaged journal already.
      if (release === null || (await this.#journalInode()) !== unopened.inode) throw this.#locked();
      // Windows moves no directory with an open file: neither this one now, nor another server's later.
      if (process.platform === "win32") await release?.();
      return await this.#moveAside(place);
    } finally {
      await release?.().catch(() => undefined);
      releaseHere();
    }
  }

  async #moveAside(place: "journal" | "state"): Promise<string | null> {
    if (!(await this.exists(place))) return null;
    const aside = join(this.#path, ASIDE);
    const name = await this.#try("written", async () => {
      await mkdir(aside, { recursive: true, mode: 0o700 });
      const taken = (await readdir(aside)).map((each) => Number(new RegExp(`^${place}-(\\d+)$`).exec(each)?.[1] ?? 0));
      return join(ASIDE, `${place}-${Math.max(0, ...taken) + 1}`);
    });
    await this.move(place, name);
    await this.#try("written", () => syncPath(aside));
    // Best effort: the next `setAside` retries.
    await this.#thinOut(place).catch(() => undefined);
    return name;
  }

  async keptHistory(): Promise<KeptHistory | null> {
    return this.#try("read", async () => {
      const text = await readFile(join(this.#path, ASIDE, KEPT_HISTORY_NOTE), "utf8").catch(nullOn("ENOENT"));
      return text === null ? null : parseKeptHistory(text);
    });
  }

  async keepHistory(kept: KeptHistory): Promise<void> {
    const aside = join(this.#path, ASIDE);
    await this.#try("written", async () => {
      await mkdir(aside, { recursive: true, mode: 0o700 });
      await replaceFile(aside, KEPT_HISTORY_NOTE, keptHistoryText(kept));
      await syncPath(this.#path);
    });
  }

  /** An unreadable copy is written again. */
  readViews(): Promise<Uint8Array | null> {
    return readFile(join(this.#path, "journal", VIEWS)).catch(() => null);
  }

  writeViews(chain: Uint8Array): Promise<void> {
    const path = join(this.#path, "journal");
    return replaceFile(path, VIEWS, chain).catch((cause: unknown) => {
      throw systemError({ store: "journal", path, what: "could not be written" }, cause);
    });
  }

  /** Deletes surplus stores in `aside/`, so that repeated damage does not fill the disk. */
  async #thinOut(place: "journal" | "state"): Promise<void> {
    const aside = join(this.#path, ASIDE);
    const names = (await readdir(aside)).filter((name) => new RegExp(`^${place}-\\d+$`).test(name));
    const surplus = surplusAside(names, await this.keptHistory());
    for (const name of surplus) await rm(join(aside, name), { recursive: true, force: true });
  }

  async remove(place: "staging" | "removed"): Promise<void> {
    await this.#try("written", () => rm(join(this.#path, place), { recursive: true, force: true }));
  }

  sizeBytes(what: "staging" | "aside"): Promise<number> {
    return this.#try("read", () => sizeBytes(join(this.#path, what)));
  }

  async move(from: string, to: string): Promise<void> {
    await this.#try("written", async () => {
      const [source, target] = [join(this.#path, from), join(this.#path, to)];
      await rename(source, target).catch((cause: unknown) => {
        throw withMountNamed(cause, { source, target });
      });
      await syncPath(this.#path);
    });
  }

  async #try<T>(what: "read" | "written", action: () => Promise<T>): Promise<T> {
    try {
      return await action();
    } catch (cause) {
      if (cause instanceof QuorateError) throw cause;
      if (what === "read") throw this.#unreadable(cause);
      throw systemError({ store: "state", path: this.#path, what: "could not be written" }, cause);
    }
  }

  #unreadable(cause: unknown): QuorateError {
    return new QuorateError(
      "STORAGE_FAILED",
      `the data directory ${this.#path} cannot be read: ${textOf(cause)}`,
      { directory: this.#path },
      cause,
    );
  }
}

function withMountNamed(cause: unknown, { source, target }: { source: string; target: string }): unknown {
  const obstacle = mountInTheWay(cause);
  if (!obstacle) return cause;
  const mount = obstacle === "source" ? source : dirname(target);
  const why = `${source} cannot be moved to ${target}, because ${mount} is on its own mount`;
  const todo = "replace that mount with a plain directory that has the same files, then start the replica again";
  const otherwise =
    obstacle === "target"
      ? `. If there is no such mount, ${source} is part of a container's image (overlayfs): copy the data directory to a volume`
      : "";
  return new QuorateError("STORAGE_FAILED", `${why}; ${todo}${otherwise}`, {}, cause);
}
