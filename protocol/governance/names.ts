/**
 * The names of members, administrators and clients (protocol section 11). A name belongs to a signing key or a client
 * id, and several may share one. So it is always shown with a prefix of its key.
 */
import { bytesOf, hex, latin1 } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";

export const NAMES_MAX = 100_000;
export const NAMED_KEY_BYTES = 32;
export const NAME_LENGTH_MAX = 65;
/** The naming rule, as shown in error messages. */
export const NAME_RULE = "a name is PARTY or PARTY/LABEL, each of 1 to 32 characters from a-z, 0-9 and -";
const NAME = /^[a-z0-9-]{1,32}(?:\/[a-z0-9-]{1,32})?$/;
const SHOWN_DIGITS = 8;
/** The `writer` of a change that the administrators made together, by a proposal. */
export const JOINT_WRITER_ID: string = "f".repeat(64);
export const JOINT_WRITER_NAME = "(parties)";

/** The body of a NAME statement. */
export interface Naming {
  /** The Ed25519 key of a member or an administrator, or the id of a client. */
  readonly key: Uint8Array;
  /** Empty to delete the name. */
  readonly name: string;
}

export function isName(text: string): boolean {
  return NAME.test(text);
}

export function isPartyName(text: string): boolean {
  return isName(text) && !text.includes("/");
}

export function partyOf(name: string): string {
  const end = name.indexOf("/");
  return end < 0 ? name : name.slice(0, end);
}

/**
 * Formats a name for display, e.g. `bob/app (7f3a09c1)`, or only the key prefix if there is no name. `key` is bytes or
 * hex.
 */
export function shownName(name: string | null | undefined, key: Uint8Array | string): string {
  const whole = typeof key === "string" ? key : hex(key);
  if (whole === JOINT_WRITER_ID) return JOINT_WRITER_NAME;
  const digits = whole.slice(0, SHOWN_DIGITS);
  return name ? `${name} (${digits})` : digits;
}

export function encodeNaming({ key, name }: Naming): Uint8Array {
  return new Writer(128).raw(key).raw(bytesOf(name)).finish();
}

/** @throws Malformed */
export function decodeNaming(body: Uint8Array): Naming {
  const reader = new Reader(body);
  const key = reader.raw(NAMED_KEY_BYTES);
  if (reader.left > NAME_LENGTH_MAX) throw new Malformed("NAME");
  const name = latin1(reader.raw(reader.left));
  if (name !== "" && !isName(name)) throw new Malformed("NAME");
  return { key, name };
}
