/**
 * Keeps `kv init --from-snapshot` from making a cluster less safe than the snapshot's. A protection is inherited, or
 * the user must give it up by name. No client inherits rights, because its key may have been revoked after the backup.
 */

import { HISTORY_BYTES, HISTORY_CHANGES, HISTORY_SECONDS } from "../../protocol/base/limits.ts";
import { rotationOf } from "../../protocol/membership/cluster.ts";
import { type FaultModel, type Mode, replicasFor } from "../../protocol/ordering/view.ts";
import { exceedsDefaultRetention, type Protection } from "../input/protections.ts";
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
  const { history } = contents.settings;
  if (history.seconds !== HISTORY_SECONDS || history.changes !== HISTORY_CHANGES || history.bytes !== HISTORY_BYTES) {
    const limits = `--seconds ${history.seconds} --changes ${history.changes} --bytes ${history.bytes}`;
    lines.push(`the default retention applies until you run: kv retention set ${limits}`);
  }
  if (snapshot.leftOut) lines.push(snapshot.leftOut);
  return { options, lines };
}

function hasRules({ contents: { rules } }: Foundable): boolean {
  return Boolean(rules?.rules.length || rules?.quotas.length);
}

function refuseLosses(snapshot: Foundable, without: readonly Protection[]): void {
  const { administratorThreshold } = snapshot.summary.view;
  const losses: [Protection, boolean, string][] = [
    ["threshold", administratorThreshold > 1, `one administrator would replace ${administratorThreshold} approvals`],
    ["owners", hasRules(snapshot), "keys under rules and quotas would lose their owners"],
    ["retention", exceedsDefaultRetention(snapshot.contents.settings.history), "history would be deleted sooner"],
  ];
  const lost = losses.filter(([, applies]) => applies);
  if (lost.every(([name]) => without.includes(name))) return;
  const todo = `keep this with kv party found --from-snapshot, or add --without ${lost.map(([name]) => name).join(",")}`;
  throw usageError(`in the restored cluster, ${lost.map(([, , what]) => what).join(", and ")}; ${todo}`);
}
