/** Opens what `kv import` and `kv restore` read: a snapshot of this cluster, a file with records, or stdin. */

import { deserialize, serialize } from "node:v8";
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { readLimited } from "../../platform/read-limited.ts";
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { RESERVED_PREFIX } from "../../protocol/governance/rules.ts";
import { SNAPSHOT_MAGIC } from "../../server/snapshot/file.ts";
import type { VerifiedSnapshot } from "../../server/snapshot/verify.ts";
import { chooseCluster, type Globals } from "../input/globals.ts";
import { type KeyValue, LineError } from "../input/jsonl.ts";
import { LEASED_CHOICES, leasedKeysIn, needsChoice } from "../input/leased-keys.ts";
import { isPipe, isStdin } from "../input/piped-files.ts";
import { withCopy } from "../snapshot/source.ts";
import { doubtAbout, warningsText } from "../snapshot/text.ts";
import { knownViews, withVerified } from "../snapshot/verified.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { NamedKeys } from "../terminal/named-keys.ts";
import { type Acceptance, isReserved, requireAccepted } from "./arrival.ts";
import { type FileEvents, type ImportFile, isFromEtcdctl, openFile, peeked, type Reader, readerOf } from "./files.ts";
import type { RecordGroup } from "./records.ts";

const GROUP_BYTES = 64 * 1024;
const WAITING =
  "reading the input to its end first, to protect the cluster's history; --keep-revision writes keys as they arrive";
const FROM_SNAPSHOT =
  "create a cluster from it with: kv init --from-snapshot FILE (parties: kv party found --from-snapshot FILE)";

/** The groups can be read until `use` resolves. They throw LineError at an invalid record. */
export type Source = <T>(events: FileEvents, use: (groups: AsyncIterable<RecordGroup>) => Promise<T>) => Promise<T>;

interface SourceOptions {
  /** Keys without this latin1 prefix may be left out. */
  readonly prefix?: string;
  /** Accept a snapshot that only replaced keys have signed. */
  readonly formerView?: boolean | undefined;
  /**
   * If given, a regular file is checked to its end first, and accepted as these options say. Its rules, quotas and
   * offers, and those of a snapshot, then come first, so that they can be refused before any write.
   */
  readonly check?: (Acceptance & Pick<FileEvents, "keepsLeased" | "ignoresLeases">) | undefined;
  /** Refuse keys with a lease: in a pipe when they arrive, and otherwise before the first record. */
  readonly refusesLeased?: boolean;
}

/**
 * Needs no connection, and leaves stdin unread until the source is called.
 * @throws CommandExit (usage), QuorateError
 */
export async function openSource(io: Io, globals: Globals, file: string, options: SourceOptions): Promise<Source> {
  const { check, refusesLeased } = options;
  if (isSnapshot(file)) return await openSnapshot(io, globals, file, options);
  const open = async (unread: ImportFile): Promise<Source> => {
    const input = await peeked(unread);
    if (latin1(input.begin).startsWith(SNAPSHOT_MAGIC))
      return await openSnapshot(io, globals, file, options, input.stream);
    const all = await readerOf(input);
    const reader: Reader = refusesLeased ? (events) => refusingLeased(all(events), input.bytesTotal === null) : all;
    if (check && input.bytesTotal !== null) return await openChecked(file, reader, check);
    return (events, use) => use(isFromEtcdctl(input.begin) ? heldWhileRisky(reader, events) : reader(events));
  };
  if (!isStdin(file)) return await open(openFile(file));
  return async (events, use) => (await open({ stream: io.stdin, bytesTotal: null }))(events, use);
}

/** A pipe may never end, so its keys are not counted beyond the first group that has any. @throws LineError */
async function* refusingLeased(groups: AsyncIterable<RecordGroup>, isPipe: boolean): AsyncGenerator<RecordGroup> {
  const leased = new NamedKeys();
  for await (const group of groups) {
    for (const record of group.records) if (needsChoice(record)) leased.add(record.key);
    if (leased.count === 0) yield group;
    else if (isPipe) break;
  }
  if (leased.count > 0) throw new LineError(leasedText(`${isPipe ? "at least " : ""}${leased}`));
}

const leasedText = (keys: string): string => `the input has ${keys} with a TTL or lease; ${LEASED_CHOICES}`;

/** Reads a regular file twice. @throws CommandExit (usage) if it is damaged or incomplete */
async function openChecked(
  file: string,
  reader: Reader,
  acceptance: NonNullable<SourceOptions["check"]>,
): Promise<Source> {
  let etcdRevision = 0;
  let hasReserved = false;
  const check: FileEvents = {
    ...acceptance,
    note() {},
    onEtcdRevision(revision) {
      etcdRevision = Math.max(etcdRevision, revision);
    },
    omit: (text) => requireAccepted(text, acceptance),
  };
  try {
    for await (const { records } of reader(check)) hasReserved ||= records.some(isReserved);
  } catch (error) {
    throw error instanceof LineError ? usageError(`${error.message} (nothing was imported)`) : error;
  }
  return async (events, use) => {
    events.onEtcdRevision(etcdRevision);
    const groups = async function* (listener: FileEvents) {
      yield* (await readerOf(openFile(file)))(listener);
    };
    return await use(hasReserved ? reservedFirst(groups(check), groups(events)) : groups(events));
  };
}

/** Takes two readings of the same records. */
async function* reservedFirst(
  first: AsyncIterable<RecordGroup>,
  second: AsyncIterable<RecordGroup>,
): AsyncGenerator<RecordGroup> {
  const reserved: KeyValue[] = [];
  for await (const { records } of first) reserved.push(...records.filter(isReserved));
  yield { records: reserved, share: null };
  for await (const { records, share } of second) yield { records: records.filter((each) => !isReserved(each)), share };
}

/**
 * For input that can be read only once. Passes records on until one would delete history, and keeps the rest until the
 * input ends.
 */
async function* heldWhileRisky(reader: Reader, events: FileEvents): AsyncGenerator<RecordGroup> {
  // Serialized, because as objects a large input would exhaust the heap.
  const held: Buffer[] = [];
  for await (const group of reader(events)) {
    if (group.records.length === 0) continue;
    if (held.length === 0 && !(await events.deletesHistory?.())) yield group;
    else if (held.push(serialize(group)) === 1) events.note(WAITING);
  }
  for (const group of held) yield deserialize(group);
}

async function openSnapshot(
  io: Io,
  globals: Globals,
  file: string,
  { prefix = "", formerView, refusesLeased, check }: SourceOptions,
  pipe?: ImportFile["stream"],
): Promise<Source> {
  const known = await Promise.try(() => knownViews(chooseCluster(globals))).catch((error: unknown) => {
    if (!hasCode(error, "CONFIG_MISSING")) throw error;
    throw new QuorateError(error.code, `${error.message}. ${file} is a snapshot; ${FROM_SNAPSHOT}`, error.detail);
  });
  return (events, use) => {
    const read = (path: string) =>
      withVerified(io, { file: path, known }, ({ summary, contents }) => {
        const doubt = summary.standing === "unproven" && doubtAbout(file, summary);
        if (doubt)
          throw new CommandExit(EXIT.REFUSED, `${doubt}; to trust it anyway, use the output of kv snapshot dump`);
        if (summary.standing === "former" && !formerView)
          throw new CommandExit(EXIT.REFUSED, `${doubtAbout(file, summary)}; if you trust it, add --former-view`);
        const leased = refusesLeased && summary.leased > 0 ? leasedKeysIn(contents) : null;
        if (leased?.count) throw usageError(`${leasedText(`${leased}`)} (nothing was imported)`);
        writeErr(io, warningsText(file, summary, known));
        events.onProven?.();
        const groups = snapshotRecords(contents, prefix);
        return use(check ? reservedFirst(snapshotRecords(contents, RESERVED_PREFIX), groups) : groups);
      });
    return pipe ? withCopy(pipe, read) : read(file);
  };
}

async function* snapshotRecords(contents: VerifiedSnapshot["contents"], prefix: string): AsyncGenerator<RecordGroup> {
  let records: KeyValue[] = [];
  let bytes = 0;
  for (const [key, version] of contents.keys()) {
    if (!key.startsWith(prefix)) continue;
    const value = new Uint8Array(version.value());
    records.push({ key: bytesOf(key), value, lease: version.lease === "" ? undefined : hex(bytesOf(version.lease)) });
    bytes += key.length + value.length;
    if (bytes < GROUP_BYTES) continue;
    // The consumer may keep something of each key.
    requireHeapRoom();
    yield { records, share: null };
    [records, bytes] = [[], 0];
  }
  yield { records, share: null };
}

function isSnapshot(file: string): boolean {
  try {
    return !isPipe(file) && latin1(readLimited(file, SNAPSHOT_MAGIC.length)).startsWith(SNAPSHOT_MAGIC);
  } catch {
    // `openFile` names the cause.
    return false;
  }
}
