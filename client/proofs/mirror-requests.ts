/** Turns the arguments of a reader into the range that an answer must prove, and the request for it. */
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import { invalidArgument } from "../../protocol/base/errors.ts";
import { PAGE_ENTRIES_MAX } from "../../protocol/proofs/tree-hashes.ts";
import { type KeyRange, rangeOfKey } from "../../protocol/store/key-ranges.ts";
import { continuationKey, intersectionOf, keyOf } from "../base/arguments.ts";
import type { MirrorPageOptions, MirrorReadOptions } from "./mirror-types.ts";

export interface MirrorRequest {
  readonly range: KeyRange;
  readonly limit: number;
  /** Relative to a mirror's URL. Equal queries have equal targets, so that they can be cached. */
  readonly target: string;
}

/** Returns the URL with a trailing slash. In a web page it may be relative. */
export function baseUrl(text: string): string {
  try {
    const page = (globalThis as { location?: { href: string } }).location?.href;
    const { protocol, username, password, search, origin, pathname } = new URL(text, page);
    if (/^https?:$/.test(protocol) && username + password + search === "")
      return origin + pathname.replace(/\/?$/, "/");
  } catch {}
  throw invalidArgument("a mirror URL must start with http:// or https://, and have no password or query");
}

export function requestOf(options: Omit<MirrorPageOptions, keyof MirrorReadOptions>): MirrorRequest {
  const { key, limit = 0, continuation } = options;
  const most = Math.min(limit || PAGE_ENTRIES_MAX, PAGE_ENTRIES_MAX);
  if (key !== undefined) {
    const only = latin1(keyOf(key));
    return { range: rangeOfKey(only), limit: most, target: `get?key=${escaped(only)}` };
  }
  const { from: start, to: end } = intersectionOf(options);
  const next = continuation === undefined ? start : latin1(continuationKey(continuation).key);
  if (next < start) throw invalidArgument("the continuation belongs to another range");
  const range = { from: next, to: end };
  if (end !== null && end <= range.from) throw invalidArgument("the range is empty: its end must be after its start");
  const bounds = `from=${escaped(range.from)}${end === null ? "" : `&to=${escaped(end)}`}`;
  return { range, limit: most, target: `range?${bounds}&limit=${most}` };
}

function escaped(key: string): string {
  return key.replace(/[^\w./~-]/g, (byte) => `%${hex(byte).toUpperCase()}`);
}
