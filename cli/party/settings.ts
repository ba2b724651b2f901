/** Resolves a charter's settings: from the options, else from the snapshot's cluster, else the defaults. */

import { LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import { CLIENTS_DEFAULT } from "../../protocol/base/limits.ts";
import type { CharterSettings } from "../../protocol/governance/charter.ts";
import type { Party } from "../../protocol/governance/party-file.ts";
import {
  type FaultModel,
  faultsTolerated,
  type Mode,
  quorumOf,
  ROTATION_DEFAULT,
  reachableOf,
  replicasFor,
} from "../../protocol/ordering/view.ts";
import { usageError } from "../terminal/exit.ts";

export interface FoundOptions {
  readonly dir: string;
  readonly threshold?: number;
  readonly clients?: CharterSettings["clients"];
  readonly quota?: number;
  readonly mode?: Mode;
  readonly faults?: number;
  readonly faultModel?: FaultModel;
  readonly rotation?: number;
  readonly signedRequests?: true;
  readonly fromSnapshot?: string;
  readonly keep?: true;
  readonly unproven?: true;
  readonly formerView?: true;
  readonly dropClient?: readonly string[];
  readonly mirrored?: readonly string[];
}

export const RULES_LEVEL = `level ${SINCE.rules}, but a party file supports only a lower level; recreate that file with a later release`;

export type InheritedSettings = Partial<Omit<CharterSettings, "level" | "f">>;

/** @throws CommandExit (usage) */
export function settingsOf(parties: readonly Party[], options: FoundOptions, old: InheritedSettings): CharterSettings {
  const n = parties.length;
  const level = Math.min(...parties.map(({ file }) => file.level));
  if (level > LEVEL_NEWEST) throw usageError(`the parties are at level ${level}, which needs a later release of kv`);
  if (level < SINCE.rules && options.quota !== undefined) throw usageError(`--quota needs ${RULES_LEVEL}`);
  const mode = options.mode ?? old.mode ?? "bft";
  const f = options.faults ?? faultsTolerated({ n, mode });
  if (f > faultsTolerated({ n, mode })) {
    throw usageError(`--faults ${f} needs ${replicasFor({ f, mode })} parties in ${mode} mode; there are ${n}`);
  }
  const threshold = options.threshold ?? old.threshold ?? quorumOf({ n, f, mode });
  if (threshold > n) throw usageError(`${n} parties cannot give ${threshold} approvals; choose a lower --threshold`);
  const faultModel = options.faultModel ?? old.faultModel ?? "plain";
  const malicious = faultModel === "malicious";
  if (malicious && mode === "cft") throw usageError("--mode cft trusts every replica; it needs --fault-model plain");
  if (!malicious && options.rotation !== undefined) {
    throw usageError("--rotation can be used only with --fault-model malicious");
  }
  return {
    ...{ level, mode, f, threshold, faultModel },
    ...(malicious ? { rotation: options.rotation ?? old.rotation ?? ROTATION_DEFAULT } : {}),
    signedRequests: malicious || (options.signedRequests ?? old.signedRequests ?? false),
    maxClients: old.maxClients ?? CLIENTS_DEFAULT,
    clients: options.clients ?? old.clients ?? "own",
    ...(options.quota === undefined ? {} : { quotaBytes: options.quota }),
  };
}

/** The lowest party file decides the level, so one party could make the others give up protections unnoticed. */
export function levelWarnings(parties: readonly Party[], level: number, snapshotLevel = 0): string[] {
  const expected = Math.min(Math.max(snapshotLevel, ...parties.map(({ file }) => file.level)), LEVEL_NEWEST);
  if (level >= expected) return [];
  const names = parties.filter(({ file }) => file.level === level).map(({ name }) => name);
  return [
    `the cluster starts at level ${level} instead of ${expected}, without the protections of later levels, because the party file of ${names.sort().join(", ")} supports no more; recreate that file with a later release, or run kv view upgrade later`,
  ];
}

export function settingsWarnings(n: number, { mode, f, threshold, clients }: CharterSettings): string[] {
  const warnings: string[] = [];
  if (f === 0) {
    const least = replicasFor({ f: 1, mode });
    const why = n < least ? `; that requires ${least} parties, and there are ${n}: is a party file missing?` : "";
    warnings.push(`the cluster tolerates no faulty replica (f=0)${why}`);
  }
  if (mode === "cft") warnings.push("in cft mode, one party whose replica lies can falsify everything");
  if (n > 1 && threshold <= Math.max(f, 1)) {
    const who = threshold === 1 ? "each party" : `${threshold} faulty parties`;
    warnings.push(`with a threshold of ${threshold}, ${who} can change the cluster alone; choose a higher --threshold`);
  }
  if (threshold > reachableOf({ n, f })) {
    warnings.push(
      `with a threshold of ${threshold}, no change is possible once ${n - threshold + 1} of ${n} parties refuse or lose their key; choose a lower --threshold`,
    );
  }
  if (clients === "open") warnings.push("the cluster is open: anyone who can reach it may read and write everything");
  return warnings;
}
