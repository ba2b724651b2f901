/** Wording that the effects share. Lists are never shortened, because a proposer could hide an item behind others. */
import { bytesOf } from "../../../protocol/base/bytes.ts";
import { quotedBytes } from "../../base/text.ts";

export const counted = (count: number, what: string): string => `${count} ${what}${count === 1 ? "" : "s"}`;

export const quotedKey = (key: string): string => quotedBytes(bytesOf(key));

export function append<K, V>(groups: Map<K, V[]>, key: K, value: V): void {
  if (!groups.get(key)?.push(value)) groups.set(key, [value]);
}
