/** Resolves a charter's settings: from the options, else from the snapshot's cluster, else the defaults. */

import { LEVEL_NEWEST, LEVEL_SUPPORTED_MIN } from "../../protocol/base/levels.ts";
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
import type { Accepted } from "../snapshot/foundable.ts";
import { usageError } from "../terminal/exit.ts";

export interface FoundOptions extends Accepted {
  readonly dir: string;
  readonly threshold?: number;
  readonly clients?: CharterSettings["clients"];
  /** False with --no-quota. */
  readonly quota?: number | false;
  readonly rule?: readonly string[];
  readonly base64?: true;
  readonly level?: number;
  readonly mode?: Mode;
  readonly faults?: number;
  readonly faultModel?: FaultModel;
  readonly rotation?: number;
  readonly signedRequests?: true;
  readonly fromSnapshot?: string;
  readonly keep?: true;
  readonly dropClient?: readonly string[];
  readonly mirrored?: readonly string[];
}

export type InheritedSettings = Partial<Omit<CharterSettings, "quotaBytes">>;

/** @throws CommandExit (usage) */
export function settingsOf(
  parties: readonly Party[],
  options: FoundOptions,
  snapshot: InheritedSettings | null,
): CharterSettings {
  const old = snapshot ?? {};
  const n = parties.length;
  const quotaBytes = options.quota === false ? undefined : options.quota;
  const outdated = parties.find(({ file }) => file.level < LEVEL_SUPPORTED_MIN);
  if (outdated)
    throw usageError(`the party file of ${outdated.name} is from too old a release; recreate it with this one`);
  const level = levelOf(parties);
  if (level > LEVEL_NEWEST) throw usageError(`the parties are at level ${level}, which needs a later release of kv`);
  refuseLoweredLevel(parties, { level, asked: options.level, former: old.level ?? 0 });
  const mode = options.mode ?? old.mode ?? "bft";
  const f = options.faults ?? faultsTolerated({ n, mode });
  if (f > faultsTolerated({ n, mode })) {
    throw usageError(`--faults ${f} needs ${replicasFor({ f, mode })} parties in ${mode} mode; there are ${n}`);
  }
  const wanted = Math.max(old.f ?? 0, 1);
  if (options.faults === undefined && f < wanted) {
    const why = `f=${wanted} needs ${replicasFor({ f: wanted, mode })} parties in ${mode} mode, and there are ${n}`;
    throw usageError(`${why}; add the missing party files, or accept f=${f} with --faults ${f}`);
  }
  // A kept threshold that f parties reach alone, such as a single owner's, would hand the cluster to them.
  const isKept = options.keep && (old.threshold ?? 0) > Math.max(f, 1);
  const threshold = options.threshold ?? Math.max(old.threshold ?? 0, isKept ? 0 : quorumOf({ n, f, mode }));
  if (threshold > n) throw usageError(`${n} parties cannot give ${threshold} approvals; choose a lower --threshold`);
  const faultModel = options.faultModel ?? old.faultModel ?? "plain";
  const malicious = faultModel === "malicious";
  if (malicious && mode === "cft") throw usageError("--mode cft trusts every replica; it needs --fault-model plain");
  if (!malicious && options.rotation !== undefined) {
    throw usageError("--rotation can be used only with --fault-model malicious");
  }
  const clients = options.clients ?? old.clients ?? "own";
  // A snapshot brings its own quotas, or the lack of them.
  if (options.quota === undefined && !snapshot && n > 1 && clients !== "open") {
    const why = "without a quota, one party can fill every replica's disk and memory";
    throw usageError(`${why}; add --quota SIZE, such as 1GiB, or --no-quota`);
  }
  return {
    ...{ level, mode, f, threshold, faultModel },
    ...(malicious ? { rotation: options.rotation ?? old.rotation ?? ROTATION_DEFAULT } : {}),
    signedRequests: malicious || (options.signedRequests ?? old.signedRequests ?? false),
    maxClients: old.maxClients ?? CLIENTS_DEFAULT,
    clients,
    ...(quotaBytes === undefined ? {} : { quotaBytes }),
  };
}

export function levelOf(parties: readonly Party[]): number {
  return Math.min(...parties.map(({ file }) => file.level));
}

/** The lowest party file decides the level, so one party could make the others give up protections unnoticed. */
function refuseLoweredLevel(
  parties: readonly Party[],
  { level, asked, former }: { level: number; asked: number | undefined; former: number },
): void {
  if (asked === level) return;
  if (asked !== undefined) throw usageError(`--level ${asked}: the party files give level ${level}`);
  const expected = Math.min(Math.max(former, ...parties.map(({ file }) => file.level)), LEVEL_NEWEST);
  if (level >= expected) return;
  const names = parties.filter(({ file }) => file.level === level).map(({ name }) => name);
  const why = `the party file of ${names.sort().join(", ")} lowers the level from ${expected} to ${level}`;
  throw usageError(
    `${why}; recreate that file with a later release, or give up the later levels' protections with --level ${level}`,
  );
}

/** The risks of settings that the options or the snapshot chose. */
export function settingsWarnings(n: number, { mode, f, threshold, clients }: CharterSettings): string[] {
  const warnings: string[] = [];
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
