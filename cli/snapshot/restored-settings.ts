/**
 * Keeps `kv init --from-snapshot` from making a cluster less safe than the snapshot's. A protection is inherited, or
 * the user must give it up by name. No client inherits rights, because its key may have been revoked after the backup.
 */

import { historyText } from "../../client/base/text.ts";
import { rotationOf } from "../../protocol/membership/cluster.ts";
import { isDefaultRetention } from "../../protocol/ordering/settings.ts";
import { type FaultModel, type Mode, replicasFor } from "../../protocol/ordering/view.ts";
import type { Kept } from "../../server/snapshot/kept-mark.ts";
import type { Protection } from "../input/protections.ts";
import { usageError } from "../terminal/exit.ts";
import { counted } from "../terminal/text.ts";
import type { Foundable } from "./foundable.ts";

/** The user's options; each is undefined unless it was given. */
export interface Chosen {
  readonly mode: Mode;
  readonly replicas: number | undefined;
  readonly clients: "open" | "listed" | undefined;
  readonly faultModel: FaultModel | undefined;
  readonly rotation: number | undefined;
  readonly without: readonly Protection[] | undefined;
}

export interface Restored {
  readonly options: {
    replicas?: number;
    maxClients?: number;
    faultModel?: "malicious";
    rotation?: number;
    signedRequests?: true;
  };
  readonly keeps: Kept[];
  /** Notes for stderr. */
  readonly lines: readonly string[];
}

/** @throws CommandExit (usage) */
export function restoredSettings(snapshot: Foundable, chosen: Chosen): Restored {
  refuseLosses(snapshot, chosen.without ?? []);
  const { summary, contents } = snapshot;
  const old = summary.clusterFile;
  const options: Restored["options"] = {};
  const lines: string[] = [];
  if (chosen.replicas === undefined && summary.view.f > 1)
    options.replicas = replicasFor({ f: summary.view.f, mode: chosen.mode });
  if (chosen.clients !== "open") lines.push("only the new client.key has rights");
  options.maxClients = contents.settings.maxClients;
  const isMalicious = old.faultModel === "malicious";
  if (isMalicious && chosen.faultModel !== "plain") {
    if (chosen.mode === "cft" && chosen.faultModel === undefined) {
      const why = "the old cluster used the malicious fault model, which --mode cft does not have";
      throw usageError(`${why}; use --mode bft, or add --fault-model plain`);
    }
    options.faultModel = "malicious";
    options.rotation = chosen.rotation ?? rotationOf(old);
    lines.push("the fault model is malicious, as in the old cluster; --fault-model changes this");
  }
  if (old.signedRequests && !isMalicious) options.signedRequests = true;
  const had = contents.clients.filter(({ type }) => type === "granted" || type === "founding").length;
  if (had > 0) lines.push(`the rights of ${counted(had, "client")} are not restored; use kv client grant again`);
  const { history, clientsMustEncrypt } = contents.settings;
  const keeps: Kept[] = [];
  if (clientsMustEncrypt) {
    keeps.push("encryption");
    lines.push("clients must encrypt, as in the old cluster");
  }
  if (!isDefaultRetention(history) && !chosen.without?.includes("retention")) {
    keeps.push("history");
    lines.push(`as in the old cluster, the replicas ${historyText(history)}`);
  }
  if (snapshot.keepsLeases) keeps.push("leases");
  if (snapshot.hasOrphans) keeps.push("orphans");
  return { options, keeps, lines: [...lines, ...snapshot.leaseNotes] };
}

function hasRules({ contents: { rules } }: Foundable): boolean {
  return Boolean(rules?.rules.length || rules?.quotas.length);
}

function refuseLosses(snapshot: Foundable, without: readonly Protection[]): void {
  const { administratorThreshold } = snapshot.summary.view;
  const losses: [Protection, boolean, string][] = [
    ["threshold", administratorThreshold > 1, `one administrator would replace ${administratorThreshold} approvals`],
    ["owners", hasRules(snapshot), "keys under rules and quotas would lose their owners"],
  ];
  const lost = losses.filter(([, applies]) => applies);
  if (lost.every(([name]) => without.includes(name))) return;
  const todo = `keep this with kv party found --from-snapshot, or add --without ${lost.map(([name]) => name).join(",")}`;
  throw usageError(`in the restored cluster, ${lost.map(([, , what]) => what).join(", and ")}; ${todo}`);
}
