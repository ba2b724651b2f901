/** `connectAdministration()` and `connectGovernance()`. They read the cluster file and the administrators' keys. */
import { checkOptions, type Known } from "../client/base/options.ts";
import type { Transport } from "../client/base/ports.ts";
import { type ConnectServiceOptions, endsOf, FILE_OPTIONS } from "../client/connect.ts";
import { readIdentityFile } from "../client/files/identity-file.ts";
import { QuorateError } from "../protocol/base/errors.ts";
import type { Identity } from "../protocol/crypto/identity.ts";
import type { Administration } from "./administration.ts";
import type { Governance } from "./governance.ts";
import { type AdministratorKey, type AdministratorSigner, isIdentity, usableKey } from "./signers/signer.ts";

/** Options of `connectAdministration()`. */
export interface AdministrationConnectOptions
  extends Pick<ConnectServiceOptions, "cluster" | "views" | "viewFile" | "secure"> {
  /** The administrators' key files, or the keys themselves: at least the cluster's `administratorThreshold`. */
  readonly administrators: readonly (string | Identity)[];
  /** Milliseconds that each call waits for a quorum; 5,000 by default. */
  readonly timeoutMs?: number | undefined;
  /** Replaces the WebSocket transport. */
  readonly transport?: Transport | undefined;
}

/** Options of `connectAdministration()` that also allow signers. */
export interface SignerConnectOptions extends Omit<AdministrationConnectOptions, "administrators"> {
  readonly administrators: readonly (string | Identity | AdministratorSigner)[];
  /**
   * The client key that connects if all administrators are signers. It must be allowed to read every key. Defaults to
   * `client.key` next to the cluster file.
   */
  readonly identity?: string | Identity | undefined;
}

const ADMINISTRATION_OPTIONS: Known<SignerConnectOptions> = {
  ...FILE_OPTIONS,
  views: true,
  timeoutMs: true,
  transport: true,
  administrators: true,
};

/**
 * Connects as an administrator, who may grant and revoke clients' rights.
 * @throws QuorateError NOT_ADMINISTRATOR, and the errors of `connect`
 * @example
 * ```ts
 * const administration = await connectAdministration({ cluster: ".kv/cluster.json", administrators: [".kv/admin.key"] });
 * await administration.grant({ keys, read: ["shared/"], write: ["alice/"] });
 * await administration.close();
 * ```
 */
export async function connectAdministration(options: SignerConnectOptions): Promise<Administration> {
  checkOptions("connectAdministration", options, ADMINISTRATION_OPTIONS);
  const voters: AdministratorKey[] = [];
  for (const keys of options.administrators)
    voters.push(typeof keys === "string" ? await readIdentityFile(keys) : usableKey(keys));
  const ends = await endsOf({ ...options, identity: voters.find(isIdentity) ?? options.identity });
  if (voters.length === 0) throw new QuorateError("NOT_ADMINISTRATOR", "administrators must have at least one key");
  const { Administration } = await import("./administration.ts");
  return await Administration.open({ timeoutMs: options.timeoutMs, voters, ...ends });
}

/** Options of `connectGovernance()`. */
export interface GovernanceConnectOptions extends Omit<AdministrationConnectOptions, "administrators"> {
  /** The key file of one administrator or of a client that may read every key, or the keys themselves. */
  readonly identity: string | Identity;
  /**
   * Signs as the administrator, so that `identity` only connects. An approval needs one signature more than it has
   * steps.
   */
  readonly signer?: AdministratorSigner | undefined;
}

const GOVERNANCE_OPTIONS: Known<GovernanceConnectOptions> = {
  ...FILE_OPTIONS,
  views: true,
  timeoutMs: true,
  transport: true,
  signer: true,
};

/**
 * Connects with one key, to create, read, approve and finish proposals. No machine needs the keys of several
 * administrators.
 * @throws QuorateError: the errors of `connect`
 * @example
 * ```ts
 * const governance = await connectGovernance({ cluster: ".kv/cluster.json", identity: ".kv/admin.key" });
 * for (const { id, state, review } of await governance.list()) console.log(id, state, review.title);
 * await governance.close();
 * ```
 */
export async function connectGovernance(options: GovernanceConnectOptions): Promise<Governance> {
  checkOptions("connectGovernance", options, GOVERNANCE_OPTIONS);
  const { Governance } = await import("./governance.ts");
  const { timeoutMs, signer } = options;
  return await Governance.open({ timeoutMs, voters: signer && [usableKey(signer)], ...(await endsOf(options)) });
}
