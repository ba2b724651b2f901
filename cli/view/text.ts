/** Formats a view, and the plan of a change, for `kv view`. */

import type { Plan, Sizes } from "../../admin/review/plan.ts";
import type { ReplicaState } from "../../client/connections/replicas.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { shownName } from "../../protocol/governance/names.ts";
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

export function planText(plan: Plan): string {
  const { before, after } = plan;
  const row = (what: string, field: keyof Sizes): string[] => [what, `${before[field]}`, `${after[field]}`];
  const table = tableText(
    ["", "now", "then"],
    [row("replicas (n)", "n"), row("faulty (f)", "f"), row("quorum", "quorum"), row("may be stopped", "mayStop")],
  );
  const notes = plan.notes.map((note) => `note: ${note}\n`).join("");
  return `${plan.text}: view ${plan.view} -> ${plan.view + 1}\n${table}${notes}`;
}
