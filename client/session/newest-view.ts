/** Follows the chain of views up to the current view (protocol section 7). */
import { bytesOf } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { encodeCommand } from "../../protocol/store/commands.ts";
import type { Session } from "./session.ts";

/**
 * Sends an ordered read, which only a quorum of the current view can answer. A refusal also counts.
 * @throws QuorateError: the errors of `Session.submit`
 */
export async function followToNewest(session: Pick<Session, "submit">, timeoutMs: number): Promise<void> {
  const command = encodeCommand({ type: "get", key: bytesOf("\0") });
  try {
    await session.submit(command, { lane: "read", timeoutMs });
  } catch (error) {
    if (!(error instanceof QuorateError && (error.code === "REFUSED" || error.code === "NOT_PERMITTED"))) throw error;
  }
}
