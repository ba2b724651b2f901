/** Opens what `kv import` and `kv restore` read: a snapshot of this cluster, a file with records, or stdin. */
import { closeSync, openSync, readSync, statSync } from "node:fs";
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { SNAPSHOT_MAGIC } from "../../server/snapshot/file.ts";
import type { VerifiedSnapshot } from "../../server/snapshot/verify.ts";
import { chooseCluster, type Globals } from "../input/globals.ts";
import { type KeyValue, LineError } from "../input/jsonl.ts";
import { isPipe, isStdin } from "../input/piped-files.ts";
import { doubtAbout, warningsText } from "../snapshot/text.ts";
import { knownViews, withVerified } from "../snapshot/verified.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { type FileEvents, FROM_SNAPSHOT, openFile, readerOf } from "./files.ts";
import type { RecordGroup } from "./records.ts";

const GROUP_BYTES = 64 * 1024;

export interface Source {
  /** True if the source is proven to have all keys of the cluster. */
  readonly isProven: boolean;
  /** The groups can be read until `use` resolves. They throw LineError at an invalid record. */
  read<T>(events: FileEvents, use: (groups: AsyncIterable<RecordGroup>) => Promise<T>): Promise<T>;
}

/**
 * Needs no connection, and leaves stdin to `read`. Keys without the latin1 `prefix` may be left out.
 * @throws CommandExit (usage), QuorateError
 */
export async function openSource(io: Io, globals: Globals, file: string, prefix = ""): Promise<Source> {
  if (isSnapshot(file)) return await openSnapshot(io, globals, file, prefix);
  const opened = isStdin(file) ? null : await readerOf(openFile(file));
  return {
    isProven: false,
    async read(events, use) {
      const reader = opened ?? (await readerOf({ stream: io.stdin, bytesTotal: null }));
      return await use(reader(events));
    },
  };
}

/**
 * Reads a file of etcdctl to its end, because importing its first record deletes the cluster's history. Skips other formats, and input
 * that can be read only once.
 * @throws CommandExit (usage)
 */
export async function checkEtcdFile(file: string): Promise<void> {
  if (isStdin(file) || !statSync(file).isFile() || isSnapshot(file)) return;
  const reader = await readerOf(openFile(file));
  let raisesRevision = false;
  const onEtcdRevision = (revision: number): void => {
    raisesRevision ||= revision > 0;
  };
  try {
    for await (const { records } of reader({ onEtcdRevision, note() {}, omit() {} }))
      if (records.length > 0 && !raisesRevision) return;
  } catch (error) {
    if (!(error instanceof LineError)) throw error;
    if (raisesRevision)
      throw usageError(`${error.message} (nothing was imported; kv import - < FILE imports the records before it)`);
  }
}

async function openSnapshot(io: Io, globals: Globals, file: string, prefix: string): Promise<Source> {
  const known = await (async () => await knownViews(chooseCluster(globals)))().catch((error: unknown) => {
    if (!(error instanceof QuorateError) || error.code !== "CONFIG_MISSING") throw error;
    throw new QuorateError(error.code, `${error.message}. ${file} is a snapshot; ${FROM_SNAPSHOT}`, error.detail);
  });
  return {
    isProven: true,
    read: (_, use) =>
      withVerified(io, { file, known }, ({ summary, contents }) => {
        const doubt = summary.standing === "unproven" && doubtAbout(file, summary);
        if (doubt)
          throw new CommandExit(EXIT.REFUSED, `${doubt}; to trust it anyway, use the output of kv snapshot dump`);
        writeErr(io, warningsText(file, summary, known));
        return use(snapshotRecords(contents, prefix));
      }),
  };
}

async function* snapshotRecords(contents: VerifiedSnapshot["contents"], prefix: string): AsyncGenerator<RecordGroup> {
  let records: KeyValue[] = [];
  let bytes = 0;
  for (const [key, version] of contents.keys()) {
    if (!key.startsWith(prefix)) continue;
    const value = new Uint8Array(version.value());
    records.push({ key: bytesOf(key), value, lease: version.lease === "" ? undefined : "snapshot" });
    bytes += key.length + value.length;
    if (bytes < GROUP_BYTES) continue;
    yield { records, share: null };
    [records, bytes] = [[], 0];
  }
  yield { records, share: null };
}

function isSnapshot(file: string): boolean {
  let descriptor: number | undefined;
  try {
    if (isStdin(file) || isPipe(file)) return false;
    descriptor = openSync(file, "r");
    const begin = new Uint8Array(SNAPSHOT_MAGIC.length);
    readSync(descriptor, begin);
    return latin1(begin) === SNAPSHOT_MAGIC;
  } catch {
    // `openFile` names the cause.
    return false;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
