/** The levels that members report. They suggest, but do not prove, that an upgrade can succeed. */

import { askingOver } from "../../admin/members/member-ports.ts";
import type { Network } from "../../admin/members/network.ts";
import { levelInForce, memberText } from "../../admin/members/replica-status.ts";
import type { FinishParts } from "../../admin/route/finish.ts";
import { hex } from "../../protocol/base/bytes.ts";
import type { Member, ReplicaId, View } from "../../protocol/ordering/view.ts";
import { parseStatus, type ReportedStatus } from "../../protocol/status.ts";
import { recoveryText } from "../cluster/status-text.ts";

const REQUEST_MS_MAX = 2_000;

export interface Levels {
  /** The current level; null if too few members respond. */
  readonly inForce: number | null;
  /** The newest level that each responding member supports. */
  readonly newest: ReadonlyMap<ReplicaId, number>;
}

/** Omits members that do not respond. */
export async function statusesOf(network: Network, view: View, timeoutMs?: number): Promise<readonly ReportedStatus[]> {
  const asked = await Promise.all(view.members.map((member) => askStatus(network, member, timeoutMs)));
  // A restored cluster often has the addresses of the old one.
  return asked.filter((status): status is ReportedStatus => status?.cluster === hex(view.cluster));
}

export function levelsAmong(view: View, statuses: readonly ReportedStatus[]): Levels {
  const said = statuses.map(({ level }) => level);
  return {
    inForce: levelInForce(view, said),
    newest: new Map(statuses.map((each) => [each.replica, each.levelNewest])),
  };
}

export async function askStatus(
  network: Network,
  member: Member,
  timeoutMs = REQUEST_MS_MAX,
): Promise<ReportedStatus | null> {
  const answer = await memberText(member, "/status", { asker: null, ...network, timeoutMs });
  const status = answer.problem === null ? parseStatus(answer.text) : null;
  return status?.replica === member.id ? status : null;
}

/** Lets the route reach a replica at its admin port too. */
export function anyPortOf(network: Network): FinishParts["anyPort"] {
  return {
    status: (member, timeoutMs) => askStatus(network, member, timeoutMs),
    ask: askingOver(network),
    async progress(member) {
      const recovery = (await askStatus(network, member))?.recovery;
      return recovery ? recoveryText(recovery) : null;
    },
  };
}
