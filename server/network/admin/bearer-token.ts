/** Compares the token of an HTTP request (the header `Authorization: Bearer TOKEN`) with the right one. */
import { timingSafeEqual } from "node:crypto";
import { utf8 } from "../../../protocol/base/bytes.ts";

/** Returns true if this header has the token. The time that this takes does not depend on how much of the token is right. */
export function hasToken(authorization: string, token: string): boolean {
  const [given, expected] = [utf8(authorization), utf8(`Bearer ${token}`)];
  return given.length === expected.length && timingSafeEqual(given, expected);
}
