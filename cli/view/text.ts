/** Formats a view, and the plan of a change, for `kv view`. */

import { planOf, reconfigurationsIn, type Sizes } from "../../admin/review/plan.ts";
import type { Draft } from "../../admin/route/draft.ts";
import type { ReplicaState } from "../../client/connections/replicas.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { shownName } from "../../protocol/governance/names.ts";
import type { Reconfiguration } from "../../protocol/membership/reconfiguration.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { tableText } from "../terminal/text.ts";
import type { Levels } from "./levels.ts";

export interface Observed {
  readonly states: ReadonlyMap<ReplicaId, Pick<ReplicaState, "connected">>;
  readonly levels: Levels;
  /** Names by signing key in hex. */
  readonly names: ReadonlyMap<string, string>;
}

export function viewText(view: View, observed: Observed | null): string {
  const { id, mode, n, f, quorum, administrators, administratorThreshold } = view;
  const head = `view ${id} (${mode}): n=${n} f=${f} quorum=${quorum}, ${administratorThreshold} of ${administrators.length} administrators sign${observed ? `, level ${observed.levels.inForce ?? "-"}` : ""}\n`;
  const names = observed?.names ?? new Map<string, string>();
  const who = (key: Uint8Array): string => shownName(names.get(hex(key)), key);
  const rows = view.members.map((member) => [
    `${member.id}`,
    ...(names.size > 0 ? [who(member.signKey)] : []),
    member.host,
    `${member.clientPort}`,
    `${member.peerPort}`,
    `${member.adminPort}`,
    hex(member.signKey).slice(0, 16),
    ...(observed
      ? [observed.states.get(member.id)?.connected ? "yes" : "no", `${observed.levels.newest.get(member.id) ?? "-"}`]
      : []),
  ]);
  const columns = ["REPLICA", ...(names.size > 0 ? ["NAME"] : []), "HOST", "CLIENTS", "PEERS", "ADMIN", "SIGN KEY"];
  if (observed === null) return head + tableText(columns, rows);
  const signers = names.size > 0 ? `administrators: ${administrators.map(who).sort().join(", ")}\n` : "";
  return head + tableText([...columns, "CONNECTED", "KNOWS LEVEL"], rows) + signers;
}

export function viewJson(view: View, { states, levels, names }: Observed): string {
  const { id, mode, n, f, quorum, digest, administrators, administratorThreshold: threshold } = view;
  const members = view.members.map((member) => {
    const { signKey, boxKey, ...rest } = member;
    return {
      ...rest,
      name: names.get(hex(signKey)) ?? null,
      signKey: hex(signKey),
      boxKey: hex(boxKey),
      connected: states.get(member.id)?.connected ?? false,
      levelNewest: levels.newest.get(member.id) ?? null,
    };
  });
  const shown = { view: id, mode, n, f, quorum, level: levels.inForce, digest: hex(digest) };
  const keys = administrators.map(hex);
  const named = { keys, threshold, names: keys.map((key) => names.get(key) ?? null) };
  return `${JSON.stringify({ ...shown, administrators: named, members })}\n`;
}

/** The sizes before and after a change of the view. */
export function planOutcome({ view, proposal, review }: Draft, applied: boolean): { text: string; json: object } {
  const [{ change }] = reconfigurationsIn(proposal.steps) as [Reconfiguration];
  const { text, before, after } = planOf(nodeCrypto, view, change);
  const row = (what: string, field: keyof Sizes): string[] => [what, `${before[field]}`, `${after[field]}`];
  const table = tableText(
    ["", "now", "then"],
    [row("replicas (n)", "n"), row("faulty (f)", "f"), row("quorum", "quorum"), row("may be stopped", "mayStop")],
  );
  const sizes = { before: { view: view.id, ...before }, after: { view: view.id + 1, ...after } };
  const warnings = [...review.risks, ...review.warnings];
  return {
    text: `${text}: view ${view.id} -> ${view.id + 1}\n${table}`,
    json: { change: text, applied, ...sizes, ...(warnings.length > 0 && { warnings }) },
  };
}
