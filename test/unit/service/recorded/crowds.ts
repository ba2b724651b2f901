/**
 * Bulk leases and keys for the recordings (script.ts): more than one batch can expire, and more than one revision can
 * delete.
 */
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { set, txn } from "../store/fixture.ts";

interface Crowd {
  readonly leases: number;
  readonly keys: number;
  /** Keys with the longest names. */
  readonly long?: boolean;
  /** How many keys move from their lease to the next one, or to none. */
  readonly moved?: number;
  readonly revoked?: boolean;
}

const CROWDS: readonly Crowd[] = [
  { leases: 1, keys: 3_300 },
  { leases: 2_500, keys: 600, moved: 200 },
  { leases: 3, keys: 3_000, moved: 1_000 },
  { leases: 2_100, keys: 2_500, revoked: true },
  { leases: 1, keys: 300, long: true },
  { leases: 40, keys: 3_300, moved: 900 },
  { leases: 1, keys: 300, long: true, revoked: true },
];
/** How many keys one transaction writes. */
const WRITES = 1_000;

/** The commands of each request for crowd `number`, which wraps around. */
export function crowd(number: number): readonly (readonly Uint8Array[])[] {
  const { leases, keys, long = false, moved = 0, revoked = false } = CROWDS[number % CROWDS.length] as Crowd;
  const ids = Array.from({ length: leases }, (_, at) =>
    utf8(`${number % 100}-`.padEnd(4, "-") + `${at}`.padStart(4, "0")),
  );
  const idAt = (at: number) => ids[at % leases] as Uint8Array;
  const keyAt = (at: number) => `n/${`${at}`.padStart(4, "0")}${long ? "k".repeat(4_000) : ""}`;
  const puts = Array.from({ length: keys }, (_, at) => set(keyAt(at), `${at % 7}`, { lease: idAt(at) }));
  const moves = Array.from({ length: moved }, (_, at) => {
    return at % 5 === 0 ? set(keyAt(3 * at), null) : set(keyAt(3 * at), null, { lease: idAt(3 * at + 1) });
  });
  const requests: readonly (readonly StoreCommand[])[] = [
    ids.map((id, at) => ({ type: "grantLease", id, seconds: at % 50 === 7 ? 6 : 5 })),
    inTransactions(puts),
    ...(moved > 0 ? [inTransactions(moves)] : []),
    ...(revoked ? [[{ type: "revokeLease", id: idAt(0) } as const]] : []),
  ];
  return requests.map((commands) => commands.map(encodeStoreCommand));
}

function inTransactions(writes: readonly StoreCommand[]): readonly StoreCommand[] {
  const count = Math.ceil(writes.length / WRITES);
  return Array.from({ length: count }, (_, at) => txn([], writes.slice(at * WRITES, (at + 1) * WRITES)));
}
