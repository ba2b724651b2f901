/** Reads the names of the members and administrators from a quorum, for display. */

import { systemClock } from "../../client/base/clock.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { isName } from "../../protocol/governance/names.ts";
import { VIEW_NAMES_READ } from "../../protocol/governance/reads.ts";
import type { KnownAddresses } from "../../protocol/membership/address-list.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import { askingOver } from "../members/member-ports.ts";
import type { MemberAnswer, MemberRequest } from "../members/member-requests.ts";
import type { Network } from "../members/network.ts";
import type { StatusAnswer } from "../members/replica-status.ts";
import { isVoting } from "../members/serving.ts";
import { equalAnswer } from "./equal-answers.ts";

const NAMES_MS = 2_000;

/**
 * Names by signing key, in hex; null unless a quorum confirms them. Replicas are asked only if `reports` show a quorum
 * that can answer, so a stalled cluster causes no wait. The reports' connections are reused.
 */
export async function viewNames(
  network: Network,
  known: KnownAddresses,
  reports: readonly Pick<StatusAnswer, "replica" | "status">[],
  timeoutMs = NAMES_MS,
): Promise<ReadonlyMap<string, string> | null> {
  const { id, quorum } = known.chain.newest;
  const able = reports.filter(
    ({ status }) => status && status.view === id && status.level >= SINCE.names && isVoting(status),
  );
  if (!network.asker || able.length < quorum) return null;
  const askOne = askingOver(network);
  const ask = async (member: Member, request: MemberRequest): Promise<MemberAnswer> => {
    const answer = able.some(({ replica }) => replica === member.id) ? await askOne(member, request) : null;
    if (answer?.problem === null) return answer;
    return { problem: "does not answer", cause: answer?.refuses ? "refused" : "unreachable" };
  };
  try {
    const asking = { members: { ask }, session: { known }, clock: systemClock() };
    const names = await equalAnswer(asking, VIEW_NAMES_READ, {}, { timeoutMs });
    // Validate the names: they are printed, and crash mode does not prevent false answers.
    return new Map(names.flatMap(({ key, name }) => (isName(name) ? [[hex(key), name]] : [])));
  } catch (error) {
    if (error instanceof QuorateError) return null;
    throw error;
  }
}
