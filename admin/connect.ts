/** `connectAdministration()` and `connectGovernance()`. They read the cluster file and the administrators' keys. */
// biome-ignore-all lint/complexity/noArguments: the entrance also refuses an argument that has no parameter.
import { Signature } from "../client/base/entrance.ts";
import { DURATION, isRecord, type Kind, listOf, OBJECT, objectWith, PATH_OR_DATA } from "../client/base/kinds.ts";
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
  /** Milliseconds to wait for a quorum when connecting; `timeoutMs` by default. */
  readonly connectTimeoutMs?: number | undefined;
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
  readonly identity?: string | Identity;
}

const SHARED = { ...FILE_OPTIONS, views: OBJECT, connectTimeoutMs: DURATION, transport: OBJECT };
/** A signer may keep a state, so it is not copied. */
const VOTER: Kind = (value, ...place) => (isRecord(value) && "sign" in value ? value : PATH_OR_DATA(value, ...place));
const CONNECT_ADMINISTRATION = Signature.ofOptions<SignerConnectOptions>(
  "connectAdministration",
  { ...SHARED, administrators: listOf(VOTER) },
  ["cluster", "administrators"],
);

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
  [options] = CONNECT_ADMINISTRATION.admit<[typeof options]>(arguments);
  const voters: AdministratorKey[] = [];
  for (const keys of options.administrators)
    voters.push(typeof keys === "string" ? await readIdentityFile(keys) : usableKey(keys));
  const identity = voters.find(isIdentity);
  const ends = await endsOf(identity ? { ...options, identity } : options);
  if (voters.length === 0) throw new QuorateError("NOT_ADMINISTRATOR", "administrators must have at least one key");
  const { Administration } = await import("./administration.ts");
  const { timeoutMs, connectTimeoutMs } = options;
  return await Administration.open({ timeoutMs, connectTimeoutMs, voters, ...ends });
}

/** Options of `connectGovernance()`. */
export interface GovernanceConnectOptions extends Omit<AdministrationConnectOptions, "administrators"> {
  /** The key file of one administrator or of a client that may propose or read every key, or the keys themselves. */
  readonly identity: string | Identity;
  /**
   * Signs as the administrator, so that `identity` only connects. An approval needs one signature more than it has
   * steps.
   */
  readonly signer?: AdministratorSigner | undefined;
}

const CONNECT_GOVERNANCE = Signature.ofOptions<GovernanceConnectOptions>(
  "connectGovernance",
  { ...SHARED, signer: objectWith("a signer", "sign") },
  ["cluster"],
);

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
  [options] = CONNECT_GOVERNANCE.admit<[typeof options]>(arguments);
  const { Governance } = await import("./governance.ts");
  const { signer, timeoutMs, connectTimeoutMs } = options;
  const voters = signer && [usableKey(signer)];
  return await Governance.open({ timeoutMs, connectTimeoutMs, voters, ...(await endsOf(options)) });
}
