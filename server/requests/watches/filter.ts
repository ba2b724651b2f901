/**
 * A watch's filter on changes (docs/internals/store.md, "Watches"). Equal filters have the same name, so they can share
 * reports.
 */

import { countBefore } from "../../../protocol/base/binary-search.ts";
import { type Digest, latin1 } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { joinedRanges, type KeyRange } from "../../../protocol/store/key-ranges.ts";
import { encodeStoreCommand, type StoreCommandOf } from "../../../protocol/store/store-commands.ts";
import type { StoredChange } from "../../service/store/contract.ts";

export interface Filter {
  readonly name: Digest;
  /** In key order, none empty. They neither overlap nor touch. */
  readonly ranges: readonly KeyRange[];
  readonly puts: boolean;
  readonly deletes: boolean;
  readonly keysOnly: boolean;
  readonly stamps: boolean;
}

export type WatchCommand = StoreCommandOf<"watch"> & { readonly stamps?: boolean };

export function filterOf(crypto: Crypto, command: WatchCommand): Filter {
  const { puts, deletes, keysOnly, stamps = false } = command;
  const ranges = command.ranges.map(({ from, to }) => ({ from: latin1(from), to: to && latin1(to) }));
  const watch = { ...command, after: 0 };
  const name = crypto.sha256(encodeStoreCommand(stamps ? { type: "stamped", command: watch } : watch));
  return { name, ranges: joinedRanges(ranges), puts, deletes, keysOnly, stamps };
}

export function wants({ ranges, puts, deletes }: Filter, { key, version }: StoredChange): boolean {
  if (version === null ? !deletes : !puts) return false;
  const range = ranges[countBefore(ranges, ({ from }) => from <= key) - 1];
  return range !== undefined && (range.to === null || key < range.to);
}
