/**
 * The age of a READY (protocol section 7, "The age of a READY"). The replica signs the time as part of the READY's
 * root, which no verifier interprets. So view links keep their format, and `nextView` does not depend on the level.
 */
import { bytesOf, type Digest, latin1 } from "../base/bytes.ts";
import { decoded, isRejection } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { SINCE } from "../base/levels.ts";
import { READY_AGE_MS_MAX } from "../base/limits.ts";
import { decodeSignedStatement, reconfigures } from "../ordering/administration.ts";
import type { Request } from "../ordering/request.ts";
import { completeReconfiguration, type Ready, readyOf } from "./reconfiguration.ts";

const DATED = "QREADY1:";
const ROOT_PART_BYTES = 16;

/** The mark, the time (u53), and the first half of the state's root. */
export function datedRoot(root: Digest, timeMs: number): Digest {
  const dated = new Writer(32).rawLatin1(DATED).u53(Math.floor(timeMs));
  return latin1(dated.rawLatin1(root.slice(0, ROOT_PART_BYTES)).finish()) as Digest;
}

/** 0 for a READY without a date. */
function timeOf({ root }: Ready): number {
  const timeMs = root.startsWith(DATED) ? decoded(() => new Reader(bytesOf(root.slice(DATED.length))).u53()) : 0;
  return isRejection(timeMs) ? 0 : timeMs;
}

/** Whether no batch with this timestamp may hold the request. If so, no later batch may either. */
export function hasStaleReady(request: Request, at: { readonly level: number; readonly timestampMs: number }): boolean {
  const [command] = request.commands;
  if (command === undefined || !reconfigures(request) || at.level < SINCE.freshReady) return false;
  const signed = decoded(() => completeReconfiguration(decodeSignedStatement(command)));
  const ready = isRejection(signed) ? null : readyOf(signed.change);
  return ready !== null && at.timestampMs - timeOf(ready) > READY_AGE_MS_MAX;
}
