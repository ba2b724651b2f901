/**
 * Copies the keys of a running etcd (docs/guides/coming-from-etcd.md). Guarantees:
 * - All keys come from one revision of etcd.
 * - The keys of a lock's holder and waiters are created in etcd's order, so the lock keeps its holder.
 * - The copy succeeds only if a second read of both sides finds each copied key equal, and etcd's keys have not
 *   changed.
 */

import { createHash, type Hash } from "node:crypto";
import { entriesWithLeases } from "../../admin/reads/entries-with-leases.ts";
import type { Bounds, EtcdClient, EtcdEntry } from "../../apps/etcd/index.ts";
import { bytesOf, fromHex, hex, latin1, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import { leasesNamedBy } from "../../protocol/store/lock-queue.ts";
import type { BytesKv } from "../cluster/session.ts";
import { checkedRecord, type KeyValue, LineError } from "../input/jsonl.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";
import { NamedKeys, namedKeys } from "../terminal/named-keys.ts";
import { progressOn } from "../terminal/progress.ts";
import { counted, printable } from "../terminal/text.ts";
import type { Arrival } from "./arrival.ts";
import { CopiedLeases } from "./leases.ts";
import { type ImportCount, type ImportRecord, importRecords, type RecordGroup } from "./records.ts";

export type EtcdSource = Pick<EtcdClient, "count" | "pages" | "leaseSeconds" | "v2Keys">;

export interface EtcdCopy extends ImportCount {
  readonly etcdRevision: string;
  readonly leases: number;
  readonly equal: number;
}

interface Move {
  readonly kv: BytesKv;
  readonly etcd: EtcdSource;
  readonly bounds: Bounds;
  readonly arrival: Arrival;
  readonly io: Io;
}

interface Begun extends Move {
  readonly revision: number;
  readonly count: number;
  readonly leases: CopiedLeases;
  readonly begunMs: number;
}

/** @throws CommandExit, QuorateError, EtcdError */
export async function copyEtcd(move: Move): Promise<EtcdCopy> {
  const { kv, etcd, bounds, arrival, io } = move;
  const { count, revision, cluster } = await etcd.count(bounds);
  if (hex(bytesOf(kv.view.cluster)).startsWith(cluster)) {
    throw usageError("this endpoint is served by kv etcd for the destination cluster; specify etcd's address");
  }
  const v2Keys = await etcd.v2Keys();
  if (v2Keys?.length && count === 0 && bounds.to === null)
    throw new CommandExit(EXIT.REFUSED, "nothing was imported, because etcd has only v2 keys");
  checkV2Keys(move, v2Keys);
  if (count === 0) omit(arrival, `etcd has no key to copy; check the endpoint${bounds.to ? " and --prefix" : ""}`);
  arrival.expectRevision(revision);
  arrival.note(`copying ${count === 1 ? "the key" : `the ${count} keys`} that etcd has at revision ${revision}`);
  const leases = new CopiedLeases(kv, (id) => etcd.leaseSeconds(id));
  try {
    const begun = { ...move, revision, count, leases, begunMs: performance.now() };
    const imported = await importRecords(kv, recordsOf(begun), progressOn(io, { label: "copied", unit: "keys" }));
    arrival.note(`copied ${counted(imported.imported, "key")}; comparing both sides`);
    const digest = createHash("sha256");
    const equal = await compare(begun, digest);
    const newest = (await etcd.count(bounds)).revision;
    // The revision also advances with keys outside of the bounds.
    if (newest > revision && (await digestAt(move, newest)) !== digest.digest("hex"))
      omit(
        arrival,
        `etcd's keys changed during the copy, and these changes were not copied; stop its writers and import again`,
      );
    await leases.renewAll();
    const { copied, renamed } = leases.counts;
    if (copied > 0)
      arrival.note(
        `${copied} of etcd's leases were copied; they expire unless their clients renew them through kv etcd`,
      );
    if (renamed > 0)
      arrival.note(
        `${renamed} of them got a new id because the original is in use, so their clients cannot renew them`,
      );
    return { ...imported, etcdRevision: String(revision), leases: copied, equal };
  } finally {
    leases.close();
  }
}

/** @throws CommandExit unless the user accepts an incomplete import */
function omit(arrival: Arrival, text: string): void {
  try {
    arrival.omit(text);
  } catch (error) {
    throw error instanceof LineError ? new CommandExit(EXIT.REFUSED, error.message) : error;
  }
}

function addEntry(digest: Hash, { key, value, lease }: EtcdEntry): void {
  digest.update(`${key.length} ${value.length} ${lease} `).update(key).update(value);
}

async function digestAt({ etcd, bounds }: Move, revision: number): Promise<string> {
  const digest = createHash("sha256");
  for await (const page of etcd.pages(bounds, revision)) for (const entry of page) addEntry(digest, entry);
  return digest.digest("hex");
}

function checkV2Keys({ arrival, bounds }: Move, topLevel: readonly string[] | null): void {
  const prefix = bounds.to === null ? "" : latin1(bounds.from);
  const keys = topLevel?.filter((key) => {
    const name = latin1(utf8(key));
    return name.startsWith(prefix) || prefix.startsWith(name);
  });
  if (keys?.length === 0) return;
  const found = keys
    ? `etcd's v2 store has ${namedKeys(keys.map(utf8))} at its top level`
    : "etcd's v2 store could not be listed";
  const todo = "list them with ETCDCTL_API=2 etcdctl ls --recursive, and copy those that you need with kv put";
  omit(arrival, `${found}; v2 keys are neither copied nor compared, so ${todo}`);
}

/** The record to write for an etcd entry; null if it is skipped. */
function wantedFor({ key, value, lease }: EtcdEntry, { arrival, leases }: Begun): ImportRecord | null {
  if (lease === undefined || arrival.leasedKeys === "permanent") return { key, value };
  if (arrival.leasedTtl !== undefined) return { key, value, ttl: arrival.leasedTtl };
  const id = leases.idOf(lease);
  return id === undefined ? null : { key, value, lease: id };
}

async function* recordsOf(begun: Begun): AsyncGenerator<RecordGroup> {
  const { count, arrival, leases } = begun;
  const isCopied = ({ lease }: EtcdEntry): boolean => lease === undefined || arrival.leasedKeys !== "skip";
  const queued: (ImportRecord & { readonly createRevision: number })[] = [];
  // The first write deletes the history, so find out before it whether etcd's keys can all be copied.
  if (count > 0 && (await arrival.deletesHistory()))
    for await (const page of wholePages(begun))
      (await arrival.withoutPolicy(page, new NamedKeys())).filter(isCopied).forEach(requireFit);
  let read = 0;
  for await (const page of wholePages(begun)) {
    const entries = await arrival.withoutPolicy(page);
    // Raise the revision first: if that fails, nothing is written, not even a lease.
    await arrival.prepareFor(entries.filter(isCopied));
    if (arrival.leasedKeys === "lease") await leases.copy(page.flatMap(({ lease }) => lease ?? []));
    const records: ImportRecord[] = [];
    for (const entry of entries) {
      const record = wantedFor(entry, begun);
      if (!record) {
        arrival.leftOut.add(entry.key);
        continue;
      }
      requireFit(record);
      const queue = queueOf(entry);
      // Copy the bytes: these records are held until the end, and would keep whole pages in memory.
      if (queue)
        queued.push({
          ...record,
          key: Buffer.from(record.key),
          value: Buffer.from(record.value),
          queue,
          createRevision: entry.createRevision,
        });
      else records.push(record);
    }
    read += page.length;
    yield { records, share: read / Math.max(1, count) };
  }
  await arrival.finish();
  yield { records: queued.sort((a, b) => a.createRevision - b.createRevision), share: 1 };
}

/** @throws CommandExit after the last page, if keys are missing */
async function* wholePages({ etcd, bounds, revision, count }: Begun): AsyncGenerator<readonly EtcdEntry[]> {
  let read = 0;
  for await (const page of etcd.pages(bounds, revision)) {
    read += page.length;
    yield page;
  }
  if (read >= count) return;
  const todo = "import again, from an etcd member instead of a proxy";
  throw new CommandExit(EXIT.REFUSED, `etcd counted ${counted(count, "key")}, but sent only ${read}; ${todo}`);
}

function requireFit(record: KeyValue): void {
  try {
    checkedRecord(record);
  } catch (error) {
    const key = printable(record.key.subarray(0, 100));
    throw new LineError(
      `${key}: ${(error as Error).message}; copy the other keys with --prefix, or shorten this one in etcd`,
    );
  }
}

/** The prefix of a lock or election key. Lock libraries name each key with that prefix and its lease id. */
function queueOf({ key, lease }: EtcdEntry): string | undefined {
  if (lease === undefined) return undefined;
  const name = latin1(key);
  return leasesNamedBy(name).includes(latin1(fromHex(lease))) ? name.slice(0, name.lastIndexOf("/") + 1) : undefined;
}

function mayHaveExpired({ ttl }: ImportRecord, { begunMs }: Begun): boolean {
  return ttl !== undefined && performance.now() - begunMs >= ttl * 1_000;
}

/** Returns the number of equal keys, and adds etcd's entries to `digest`. @throws CommandExit if a key differs */
async function compare(begun: Begun, digest: Hash): Promise<number> {
  const { kv, etcd, bounds, revision, count, arrival, io } = begun;
  const progress = progressOn(io, { label: "compared", unit: "keys" });
  const [different, further] = [new NamedKeys(), new NamedKeys()];
  const entries = entriesWithLeases(kv, { from: bounds.from, to: bounds.to ?? undefined });
  let equal = 0;
  try {
    let here = (await entries.next()).value;
    for await (const page of etcd.pages(bounds, revision)) {
      for (const entry of page) addEntry(digest, entry);
      for (const entry of await arrival.withoutPolicy(page, new NamedKeys())) {
        const wanted = wantedFor(entry, begun);
        if (!wanted) continue;
        for (; here && Buffer.compare(here.key, wanted.key) < 0; here = (await entries.next()).value)
          further.add(here.key);
        const found = here && sameBytes(here.key, wanted.key) ? here : null;
        const expiresAlike = wanted.ttl === undefined ? found?.lease === wanted.lease : found?.lease !== undefined;
        if (found && sameBytes(found.value, wanted.value) && expiresAlike) equal++;
        else if (found || !mayHaveExpired(wanted, begun)) different.add(wanted.key);
        if (found) here = (await entries.next()).value;
      }
      progress.update(() => ({ count: equal, share: equal / Math.max(1, count) }));
    }
    for (; here; here = (await entries.next()).value) further.add(here.key);
  } finally {
    progress.end();
  }
  if (further.count > 0)
    arrival.note(`the cluster also has ${further}, which this import did not write and does not delete`);
  if (different.count === 0) return equal;
  const todo = "is another program writing to the cluster? stop it and import again";
  throw new CommandExit(EXIT.REFUSED, `after the copy, the cluster differs from etcd in ${different}; ${todo}`);
}
