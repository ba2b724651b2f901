/**
 * A member's report of the resources that it is low on (protocol section 8, "Space"). It is an `administer` request
 * under the client id of the member's own keys, so it is authenticated, forwarded and ordered like any request.
 */
import type { Digest } from "../base/bytes.ts";
import { encodeRequest, type Request } from "./request.ts";

/** A bit set of the flags below. */
export type Shortage = number;
export const LOW_DISK = 1;
export const LOW_MEMORY = 2;

/** The first byte of the command. No statement begins with it. */
const TAG = 0x80;
/** A fixed session number, so that queues deduplicate a member's reports by sequence number. */
const SESSION = 1;

export function encodeSpaceReport(report: {
  readonly cluster: Digest;
  readonly client: Digest;
  readonly sequence: number;
  readonly shortage: Shortage;
}): Uint8Array {
  const commands = [Uint8Array.of(TAG, report.shortage)];
  return encodeRequest({ kind: "administer", session: SESSION, ackedBelow: 0, deadlineMs: 0, commands, ...report });
}

/** Null if the request is not a report. Does not check that its sender is a member. */
export function spaceReportIn({
  kind,
  session,
  commands,
}: Pick<Request, "kind" | "session" | "commands">): Shortage | null {
  const command = commands[0];
  if (kind !== "administer" || session !== SESSION || command?.length !== 2 || command[0] !== TAG) return null;
  const shortage = command[1] as number;
  return shortage <= (LOW_DISK | LOW_MEMORY) ? shortage : null;
}
