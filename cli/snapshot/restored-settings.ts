/**
 * Keeps `kv init --from-snapshot` from making a cluster less safe than the snapshot's. If the user named the old
 * cluster file, its settings are the defaults. Otherwise the usual defaults stay, and each lost protection gets a
 * warning.
 */

import { hex } from "../../protocol/base/bytes.ts";
import { rotationOf } from "../../protocol/membership/cluster.ts";
import type { FaultModel, Mode } from "../../protocol/ordering/view.ts";
import { counted } from "../terminal/text.ts";
import type { Foundable } from "./foundable.ts";

/** The user's options; each is undefined unless it was given. */
export interface Chosen {
  readonly mode: Mode;
  readonly clients: "open" | "listed" | undefined;
  readonly faultModel: FaultModel | undefined;
  readonly rotation: number | undefined;
  readonly signedRequests: true | undefined;
}

export interface Restored {
  readonly options: {
    clients?: "listed";
    /** Client ids to authorize in addition to the new client.key. */
    keptClients?: readonly string[];
    faultModel?: "malicious";
    rotation?: number;
    signedRequests?: true;
  };
  /** Warnings and notes for stderr. */
  readonly lines: readonly string[];
}

export function restoredSettings({ summary, contents, known }: Foundable, chosen: Chosen): Restored {
  const old = summary.clusterFile;
  const options: Restored["options"] = {};
  const lines: string[] = [];
  const lost = (what: string, todo: string): void =>
    void lines.push(`warning: ${what}; to keep the old setting, delete the new directory and ${todo}`);
  const orNamed = (option: string): string => `add ${option}, or --cluster with the old cluster file`;
  if (old.clients !== "open" && chosen.clients === undefined) {
    if (known) {
      options.clients = "listed";
      options.keptClients = contents.clients.filter(({ type }) => type === "founding").map(({ id }) => hex(id));
      lines.push("only listed clients have rights, as in the old cluster; --clients changes this");
      for (const id of options.keptClients) lines.push(`client ${id} keeps all rights`);
    } else {
      lost(
        "THE NEW CLUSTER IS OPEN TO EVERYBODY, but the old one served only listed clients",
        orNamed("--clients listed"),
      );
    }
  }
  const isMalicious = old.faultModel === "malicious";
  if (isMalicious && chosen.faultModel === undefined) {
    if (known && chosen.mode === "bft") {
      options.faultModel = "malicious";
      options.rotation = chosen.rotation ?? rotationOf(old);
      lines.push("the fault model is malicious, as in the old cluster; --fault-model changes this");
    } else {
      const todo = chosen.mode === "bft" ? orNamed("--fault-model malicious") : "use --mode bft";
      lost("THE NEW CLUSTER USES THE PLAIN FAULT MODEL, but the old one used malicious", todo);
    }
  }
  if (old.signedRequests && !isMalicious && !chosen.signedRequests && chosen.faultModel !== "malicious") {
    if (known) options.signedRequests = true;
    else lost("the old cluster required signed requests, and the new one does not", orNamed("--signed-requests"));
  }
  const grants = contents.clients.filter(({ type }) => type === "granted").length;
  if (grants > 0)
    lines.push(`warning: the grants of ${counted(grants, "client")} are not restored; use kv client grant again`);
  if (contents.settings.clientsMustEncrypt) {
    lines.push("warning: clients need not encrypt until you run: kv client encryption required");
  }
  if (contents.rules?.rules.length || contents.rules?.quotas.length)
    lines.push(
      "warning: rules and quotas are kept, but party names are lost, so keys no longer have owners; see kv party found",
    );
  const { administratorThreshold } = summary.view;
  if (administratorThreshold > 1) {
    const why = `the old cluster needed ${administratorThreshold} administrators, and the new one has a single administrator`;
    lines.push(`warning: ${why}; for several parties, use kv party found --from-snapshot`);
  }
  return { options, lines };
}
