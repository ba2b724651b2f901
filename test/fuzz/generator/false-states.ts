/**
 * Large, well-formed states that no history has produced. A recovering replica loads a donor's checkpoint, and executes
 * on it, before the others can refute it. Most forgeries multiply true entries, and know no format but the summary's.
 */
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { assertNever } from "../../../protocol/base/errors.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { SESSIONS_MAX } from "../../../protocol/base/limits.ts";
import type { ServiceState } from "../../../server/service/contract.ts";
import {
  CLIENT_SPACE,
  isStoreEntry,
  NAME_SPACE,
  numberName,
  SEQUENCE_SPACE,
  SERVICE_SPACE,
} from "../../../server/service/state.ts";
import { CountedEntries } from "../../../server/service/store/counted-entries.ts";
import { LEASE_SPACE, readSummary, SUMMARY_SPACE, writeSummary } from "../../../server/service/store/entries.ts";
import { MemoryDisk } from "../subject/memory-disk.ts";
import { administratorOf, idOf } from "./cast.ts";
import { type Choices, often } from "./choices.ts";
import { crowdId, type Scene } from "./scene.ts";

type Entry = readonly [name: string, value: Uint8Array];
/** The entries of the n-th copy, from 1 on. */
type Copier = (n: number) => readonly Entry[];

const CRAFTED = ["colliding sequences", "colliding lease ends", "crowded clients"] as const;
const NUMBER_BYTES = 8;
const spaceOf = ([name]: Entry): string => name.charAt(0);
const spacesOf = (entries: readonly Entry[]): string[] => [...new Set(entries.map(spaceOf))].sort();

/** Adds to the big-endian number that ends at `end`. */
function counted(text: string, end: number, amount: number): string {
  const bytes = Buffer.from(text, "latin1");
  const width = Math.min(6, end - 1);
  if (width > 0) bytes.writeUIntBE((bytes.readUIntBE(end - width, width) + amount) % 256 ** width, end - width, width);
  return latin1(bytes);
}

/** Copies what some name spaces hold about one key, for many other keys. */
function clientCopier(choices: Choices, entries: readonly Entry[], { shape }: Scene): Copier {
  const ids = {
    sender: idOf(shape.sender),
    added: idOf("alice/added"),
    crowd: crowdId(0),
    administrator: latin1(administratorOf("alice").signKey),
  };
  const id = ids[choices.pick("copied key", ["sender", "sender", "crowd", "crowd", "added", "administrator"])];
  const own = entries.filter(([name]) => name.includes(id));
  const spaces = spacesOf(own).filter((space) => choices.pick(`copies ${space}`, [true, true, false]));
  const copied = own.filter((entry) => spaces.includes(spaceOf(entry)));
  return (n) => {
    const other = id.slice(0, -NUMBER_BYTES) + numberName(n);
    return copied.map(([name, value]) => [name.replace(id, other), bytesOf(latin1(value).replaceAll(id, other))]);
  };
}

function pickEntry(choices: Choices, entries: readonly Entry[]): Entry {
  const space = choices.pick("space", spacesOf(entries));
  const candidates = entries.filter((entry) => spaceOf(entry) === space);
  return candidates[Math.floor(choices.pick("entry", [0, 0.3, 0.6, 1, 1]) * (candidates.length - 1))] as Entry;
}

/** Copies one entry, with a rising number in its name, and perhaps in its value. */
function seriesCopier(choices: Choices, entries: readonly Entry[]): Copier {
  const [original, value] = pickEntry(choices, entries);
  const name = original + "\0".repeat(choices.pick("longer name", [0, 0, 0, 2, NUMBER_BYTES]));
  const end = Math.max(2, name.length - choices.pick("bytes after the number", [0, 0, 0, NUMBER_BYTES]));
  const step = choices.pick("step", [1, 1, 2 ** 16]);
  const valueEnd = Math.min(value.length, choices.pick("number in the value", [0, 0, 8, 16, 2 ** 20]));
  return (n) => [[counted(name, end, n * step), bytesOf(counted(latin1(value), valueEnd, n))]];
}

/** A number whose hash in V8 ends in 15 zero bits, so that all of them share a few buckets of a Map. */
function collidingNumber(n: number): number {
  const unshift = (value: number, bits: number): number =>
    bits < 32 ? unshift(value ^ (value >>> bits), 2 * bits) : value;
  // Undoes the steps of V8's ComputeUnseededHash. The factors are the inverses of 2057, 5 and 32767.
  const unmixed = unshift(Math.imul(unshift(Math.imul(unshift(n << 15, 16), 0xc8de0639), 4), 0xcccccccd), 12);
  return Math.imul(unmixed + 1, 0xbfff7fff) >>> 0;
}

/** Shapes that multiplying one entry does not reach. They follow docs/internals/formats.md. */
function craftedCopier(kind: (typeof CRAFTED)[number], { disk }: Scene): Copier {
  const entry = (name: string, value: string): Entry => [name, bytesOf(value)];
  const one = numberName(1);
  const idAt = (n: number): string => numberName(n).padStart(32, "x");
  const client = (id: string): Entry => entry(CLIENT_SPACE + id, one + numberName(disk.applied.timestampMs));
  const session = (id: string, n: number): Entry => entry(CLIENT_SPACE + id + numberName(n), one + numberName(n));
  switch (kind) {
    case "colliding sequences": {
      const executed = "\x01".padEnd(77, "\0");
      const sequence = (n: number): Entry =>
        entry(SEQUENCE_SPACE + idAt(0) + one + numberName(collidingNumber(n)), executed);
      return (n) => (n === 1 ? [client(idAt(0)), session(idAt(0), 1)] : [sequence(n)]);
    }
    case "colliding lease ends":
      return (n) => {
        // Enough to show collisions. True leases cost several times as much as keys, so more would only measure that.
        if (n > 2 ** 15) return [];
        return [entry(LEASE_SPACE + numberName(collidingNumber(n)) + numberName(2 ** 40 + n), `${idAt(0)}${one}\x01`)];
      };
    case "crowded clients":
      return (n) => [
        client(idAt(n)),
        entry(NAME_SPACE + idAt(n), "alice/crowded"),
        ...Array.from({ length: 2 * SESSIONS_MAX }, (_, at) => session(idAt(n), at + 1)),
      ];
    default:
      return assertNever(kind);
  }
}

/** Repeats the end of one value, in case it is a list. */
function stretched(choices: Choices, entries: readonly Entry[], bytes: number): Entry {
  const [name, value] = pickEntry(choices, entries);
  const item = latin1(value).slice(-choices.pick("item bytes", [8, 32, 2 ** 20]));
  const items = Array.from({ length: bytes / Math.max(1, item.length) }, (_, n) =>
    counted(item, Math.min(4, item.length), n),
  );
  return [name, bytesOf(latin1(value) + items.join(""))];
}

function repairSummary(entries: Map<string, Uint8Array>, added: readonly string[]): void {
  const tally = new CountedEntries({} as ServiceState);
  for (const name of added) if (isStoreEntry(name) || name.startsWith(SERVICE_SPACE)) tally.include(name);
  const [name, value] = [...entries].find(([each]) => each.startsWith(SUMMARY_SPACE)) ?? [];
  if (!name || !value) return;
  const summary = readSummary(value);
  const sums = { entries: summary.entries + tally.count, nameSum: (summary.nameSum + tally.sum) >>> 0 };
  entries.set(name, writeSummary(new Writer(64), { ...summary, ...sums }).finish());
}

/** Adds about `bytes` to the scene's state. `name` is the class of the forgery. */
export function forgeState(choices: Choices, scene: Scene, bytes: number): { name: string; disk: MemoryDisk } {
  const originals = [...scene.disk.entries].filter(([name]) => !name.startsWith(SUMMARY_SPACE));
  originals.sort(([a], [b]) => (a < b ? -1 : 1));
  const entries = new Map(scene.disk.entries);
  const disk = new MemoryDisk(entries, scene.disk.applied);
  const way = choices.pick("way", [...often(4, "clients"), ...often(4, "series"), "long value", ...CRAFTED] as const);
  if (way === "long value") {
    const entry = stretched(choices, originals, Math.min(bytes, 2 ** 21));
    entries.set(...entry);
    return { name: `${way} ${spaceOf(entry)}`, disk };
  }
  let copy: Copier;
  if (way === "clients") copy = clientCopier(choices, originals, scene);
  else if (way === "series") copy = seriesCopier(choices, originals);
  else copy = craftedCopier(way, scene);
  const added: string[] = [];
  for (let n = 1, left = bytes; left > 0; n++, left--) {
    for (const [name, value] of copy(n)) {
      if (!entries.has(name)) added.push(name);
      entries.set(name, value);
      left -= name.length + value.length;
    }
  }
  repairSummary(entries, added);
  return { name: `${way} ${spacesOf(copy(1)).join("") || "none"}`, disk };
}
