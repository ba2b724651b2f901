/** Reads the earlier state of a prefix for `kv restore`: from the history, a snapshot, or a file that `kv import` reads. */

import { closeSync, openSync, readSync } from "node:fs";
import { latin1 } from "../../protocol/base/bytes.ts";
import { SNAPSHOT_MAGIC } from "../../server/snapshot/file.ts";
import { entriesWithLeases } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import { openFile, readerOf } from "../import/files.ts";
import { chooseCluster, type Globals } from "../input/globals.ts";
import { LineError } from "../input/jsonl.ts";
import { isPipe, isStdin } from "../input/piped-files.ts";
import { doubtAbout, warningsText } from "../snapshot/text.ts";
import { knownViews, withVerified } from "../snapshot/verified.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";

/** Values by key, as latin1. Null for a key that had a lease. */
export type Earlier = Map<string, Uint8Array | null>;

export async function earlierRevision(kv: BytesKv, prefix: Uint8Array, revision: bigint): Promise<Earlier> {
  const earlier: Earlier = new Map();
  for await (const { key, value, lease } of entriesWithLeases(kv, { prefix, revision }))
    earlier.set(latin1(key), lease ? null : value);
  return earlier;
}

/** @throws CommandExit, QuorateError SNAPSHOT_INVALID */
export async function earlierFile(io: Io, globals: Globals, file: string, prefix: Uint8Array): Promise<Earlier> {
  const earlier: Earlier = new Map();
  const start = latin1(prefix);
  if (isSnapshot(file)) {
    const known = await knownViews(chooseCluster(globals));
    await withVerified(io, { file, known }, ({ summary, contents }) => {
      const doubt = summary.standing === "unproven" && doubtAbout(file, summary);
      if (doubt)
        throw new CommandExit(EXIT.REFUSED, `${doubt}; to trust it anyway, restore the output of kv snapshot dump`);
      writeErr(io, warningsText(file, summary, known));
      for (const [key, version] of contents.keys())
        if (key.startsWith(start)) earlier.set(key, version.lease === "" ? new Uint8Array(version.value()) : null);
    });
    return earlier;
  }
  const read = await readerOf(isStdin(file) ? { stream: io.stdin, bytesTotal: null } : openFile(file));
  const omit = (text: string): never => {
    throw usageError(`${text}; nothing was changed`);
  };
  try {
    for await (const { records } of read({ onEtcdRevision: () => undefined, note: () => undefined, omit })) {
      for (const { key, value, lease } of records)
        if (latin1(key).startsWith(start)) earlier.set(latin1(key), lease ? null : value);
    }
  } catch (error) {
    if (error instanceof LineError) omit(error.message);
    throw error;
  }
  return earlier;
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
