/**
 * Requests that go beyond the limits of the store (docs/internals/store.md, "Transactions"), for the recordings
 * (script.ts).
 */
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_4 } from "../../../support/levels.ts";
import { compare, count, deleteRange, get, getAt, put, range, rangeAt, set, txn } from "../store/fixture.ts";

const LARGE = ["b/1", "b/2", "b/3"];
const LEASE = utf8("lease--1");
const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const nested = (depth: number): StoreCommand => (depth === 0 ? put("a", "deep") : txn([], [nested(depth - 1)]));
const txnOf = (success: readonly Uint8Array[]): StoreCommand => ({
  type: "txn",
  conditions: [],
  success: [...success],
  failure: [],
});

/** Each function returns the commands of one or more requests of the same batch. */
const CASES: readonly (() => readonly (readonly StoreCommand[])[])[] = [
  () => [times(400, () => count("", null))],
  () => [
    [
      txn(
        times(8, () => compare("", "version", ">", 0, null)),
        [put("a", "1")],
      ),
    ],
    [deleteRange("n/0100", "n/0900")],
  ],
  () => [
    [
      nested(4),
      nested(5),
      txn(
        [],
        times(1_025, (at) => put(`c/${at}`, "1")),
      ),
      deleteRange("c/1", "c/9"),
    ],
  ],
  () => [
    ...LARGE.map((key) => [put(key, key.repeat(330_000))]),
    [
      txn(
        [],
        LARGE.map((key) => set(key, null)),
      ),
      txn(
        [],
        LARGE.map((key) => getAt(key)),
      ),
      txn([], [rangeAt("b", "c"), set("b/1", null, { lease: LEASE })]),
      deleteRange("b", "c"),
    ],
  ],
  () => [
    [
      ...times(2, () => ({ type: "noop", payload: utf8(""), replyBytes: 2_097_152 }) as const),
      get("a"),
      { type: "range", ...range("a", null), limit: 0, reverse: false, keysOnly: true },
      rangeAt("a", null),
      txn([], [get("a")]),
      txn([], [put("a", "1")]),
      txn(
        [],
        times(5, (at) => put(`a/${at}`, "1")),
      ),
      { type: "keepLeases", ids: [LEASE] },
      { type: "lease", id: LEASE, keys: true, after: null },
      { type: "leases", after: null },
      { type: "grantLease", id: LEASE, seconds: 5 },
    ],
  ],
  () => [
    [
      txn([], [set("a", "1", { ifRevision: 3 })]),
      txn([], [{ type: "history" }]),
      txn([], [put("a", "1"), deleteRange("a", "b")]),
      txn([], [put("a", "1"), set("c/none", null)]),
      txn([{ ...compare("a", "value", "=", "1"), relation: 9 }], []),
      txnOf([utf8("no command")]),
      set("a", "1", { lease: utf8("abc") }),
      txn([compare("none", "version", "=", 0), compare("none", "lease", "=", "")], [put("a", "1"), get("a")]),
      { type: "compact", revision: 1_000_000 },
      { type: "grantLease", id: new Uint8Array(8), seconds: 5 },
    ],
  ],
  () => [
    [
      txn(
        [],
        times(300, (at) => put(`z/${at}/${"k".repeat(4_000)}`, "1")),
      ),
    ],
    [txn([], [deleteRange("z/", null), put("a", "1")]), deleteRange("z/", null), deleteRange("z/", null)],
  ],
];

const NEGATIVE = Uint8Array.of(0x80, 0, 0, 0, 0, 0, 0, 7);

/** Further cases from level 4 on. */
const ETCD_CASES: typeof CASES = [
  () => [
    ...times(27, (thousand) => [
      txn(
        [],
        times(1_000, (at) => put(`d/${1_000 * thousand + at}`, "1")),
      ),
    ]),
    [deleteRange("d/", "d0")],
  ],
  () => [
    [
      { type: "grantLease", id: NEGATIVE, seconds: 10 },
      { type: "grantLease", id: LEASE, seconds: 10 },
      set("c/1", "1", { lease: NEGATIVE }),
      set("c", "1", { lease: LEASE }),
      ...["c/1", "c", "none"].flatMap((key) =>
        [NEGATIVE, LEASE].map((bytes) => txn([{ ...compare(key, "lease", "<", ""), bytes }], [get(key)])),
      ),
    ],
  ],
];

/** The commands of each request of case `at`, which wraps around, for a cluster at this level. */
export function beyondLimits(at: number, level: number): readonly (readonly Uint8Array[])[] {
  const cases = level >= LEVEL_4 ? [...CASES, ...ETCD_CASES] : CASES;
  return (cases[at % cases.length]?.() ?? []).map((commands) => commands.map(encodeStoreCommand));
}
