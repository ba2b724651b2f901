/**
 * The public cluster file: the first members, their addresses, and who may be a client. Later changes are not in it. It
 * is the root of trust: the *genesis digest* h(0) is computed from it (protocol sections 1 and 3).
 */
import { bytesOf, type Digest, fromHex, hex, latin1 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import { jsonExcess } from "../base/json-limits.ts";
import * as shape from "../base/json-shape.ts";
import { Writer } from "../base/layout.ts";
import { ADMINISTRATORS_MAX, CLIENTS_MAX, RAISED_REVISION_MAX, REPLICAS_MAX } from "../base/limits.ts";
import type { VerifyingCrypto } from "../crypto/contract.ts";
import { genesisDigest, ROTATION_DEFAULT, ROTATION_MAX, type View, viewOf, writeTag } from "../ordering/view.ts";

/**
 * A cluster founded from a snapshot begins at least this far above the snapshot's revision. The old cluster never gets
 * that far, so no revision exists in both with different content.
 */
export const ORIGIN_REVISION_OFFSET = 4_294_967_296;

/** Restores in quick succession put the revision ahead of the time. It takes ten of them to get this far ahead. */
const LEAD_US_MAX = 16 * ORIGIN_REVISION_OFFSET;
/** More microseconds than this lie between two revisions of a cluster, on average. */
const US_PER_REVISION = 8;

/**
 * A second restore of a snapshot begins above every revision of the first, because the start rises faster than a
 * cluster writes. It is the founding time in microseconds. If the snapshot's revision is near that time or ahead of it,
 * the start is higher, and rises more slowly until the time has caught up. Adding the whole time would soon exhaust the
 * revisions.
 */
export function revisionOffsetAt(foundedMs: number, snapshotRevision: number): number {
  const behindUs = foundedMs * 1_000 - snapshotRevision;
  const risen = Math.floor(Math.max(0, behindUs + LEAD_US_MAX) / US_PER_REVISION);
  return Math.max(ORIGIN_REVISION_OFFSET + risen, behindUs);
}

export const REVISION_OFFSET = shape.integer({ min: ORIGIN_REVISION_OFFSET, max: RAISED_REVISION_MAX });

/** Used in `origin` in place of an old cluster's id and root if the cluster was founded from a charter. */
export const NO_CLUSTER = "0".repeat(64);

/** A key, id or digest. */
export const KEY = shape.matching(/^[0-9a-f]{64}$/, "must be 64 hexadecimal digits");
const PORT = shape.integer({ min: 1, max: 65_535 });

export const MEMBER_FIELDS = {
  id: shape.integer({ max: 65_535 }),
  host: shape.string({ min: 1, max: 255 }),
  clientPort: PORT,
  peerPort: PORT,
  adminPort: PORT,
  signKey: KEY,
  boxKey: KEY,
};

const CLIENT_IDS = shape.list(KEY, { max: 10_000 });
const CLIENTS: shape.Shape<"open" | string[]> = (input) => {
  if (Array.isArray(input)) return CLIENT_IDS(input);
  const rule = 'must be "open", or a list of client ids of 64 hexadecimal digits each';
  return input === "open" ? input : shape.misfit(input, rule);
};

export const CLUSTER_FIELDS = {
  format: shape.oneOf(1),
  clusterId: KEY,
  mode: shape.oneOf("bft", "cft"),
  f: shape.integer(),
  members: shape.list(shape.object(MEMBER_FIELDS), { min: 1, max: REPLICAS_MAX }),
  administrators: shape.list(KEY, { min: 1, max: ADMINISTRATORS_MAX }),
  /** How many administrators must sign a statement. Default 1. */
  administratorThreshold: shape.optional(shape.integer({ min: 1, max: ADMINISTRATORS_MAX })),
  /**
   * The ids of the allowed clients, as `kv id` prints them, or "open" to allow every client. Use "open" only for
   * development.
   */
  clients: CLIENTS,
  /** If true, each request must have a signature instead of a vector of MACs. */
  signedRequests: shape.boolean,
  /** The default is "plain". Like the rest of the view, it is part of the genesis digest. */
  faultModel: shape.optional(shape.oneOf("plain", "malicious")),
  /** How many consecutive instances each leader orders. Only for the fault model "malicious". */
  rotation: shape.optional(shape.integer({ min: 1, max: ROTATION_MAX })),
  maxClients: shape.integer({ min: 1, max: CLIENTS_MAX }),
  /**
   * Where the first entries come from: the snapshot of `kv init --from-snapshot`, or the charter of `kv party found`.
   * It is part of the genesis digest.
   */
  origin: shape.optional(
    shape.object({
      /**
       * The id of the cluster from which the snapshot was taken. `root` and `instance` belong to the state in the
       * snapshot. If more than the permanent keys is restored, `root` is a digest that says what.
       */
      clusterId: KEY,
      root: KEY,
      instance: shape.integer(),
      /** SHA-256 of the snapshot file, or of the charter. */
      snapshot: KEY,
      /** Added to the store revision of the snapshot, unless a charter has its own offset. */
      revisionOffset: REVISION_OFFSET,
    }),
  ),
};
export const CLUSTER_FILE = shape.object(CLUSTER_FIELDS);
/**
 * The content of `cluster.json`, which `kv init` writes: the members, the administrators and the clients of a new
 * cluster.
 */
export type ClusterFile = shape.Infer<typeof CLUSTER_FILE>;
export type ClusterOrigin = NonNullable<ClusterFile["origin"]>;

/** A validated cluster file. */
export interface Cluster {
  readonly id: Digest;
  readonly view: View;
  readonly genesis: Digest;
  readonly clients: "open" | ReadonlySet<Digest>;
  readonly signedRequests: boolean;
  readonly maxClients: number;
  /** Null if the cluster begins empty. */
  readonly origin: ClusterOrigin | null;
}

/** @throws QuorateError CONFIG_INVALID with the path of the first wrong setting */
export function parseClusterFile(text: string, name: string): ClusterFile {
  const excess = jsonExcess(text);
  if (excess !== null) throw new QuorateError("CONFIG_INVALID", `${name} ${excess}`, { name });
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch (cause) {
    throw new QuorateError(
      "CONFIG_INVALID",
      `${name} is not JSON; it must be the cluster.json that kv init wrote`,
      { name },
      cause,
    );
  }
  return checkedClusterFile(json, name, { name });
}

/** Returns a copy. @throws QuorateError CONFIG_INVALID with the path of the first wrong setting */
export function checkedClusterFile(json: unknown, name: string, detail: { name?: string } = {}): ClusterFile {
  const file = CLUSTER_FILE(json);
  if (file instanceof shape.Misfit) throw new QuorateError("CONFIG_INVALID", `${name}: ${file.text()}`, detail);
  return file;
}

/** @throws QuorateError CONFIG_INVALID */
export function clusterOf(crypto: VerifyingCrypto, file: ClusterFile): Cluster {
  const id = latin1(fromHex(file.clusterId)) as Digest;
  const view = viewOf(crypto, {
    id: 0,
    cluster: id,
    mode: file.mode,
    f: file.f,
    members: file.members.map((member) => ({
      ...member,
      signKey: fromHex(member.signKey),
      boxKey: fromHex(member.boxKey),
    })),
    administrators: file.administrators.map(fromHex),
    administratorThreshold: file.administratorThreshold ?? 1,
    rotation: rotationOf(file),
  });
  const clients =
    file.clients === "open" ? "open" : new Set(file.clients.map((client) => latin1(fromHex(client)) as Digest));
  const writer = writeTag(new Writer(1024), "quorate/clients/1", id)
    .u8(file.signedRequests ? 1 : 0)
    .u53(file.maxClients);
  if (clients !== "open") for (const client of [...clients].sort()) writer.raw(bytesOf(client));
  const clientsDigest = crypto.sha256(writer.view());
  const origin = file.origin ?? null;
  if (origin?.clusterId === NO_CLUSTER && origin.instance !== opennessOf(file.clients)) {
    const why =
      "clients: differs from what the parties founded the cluster with; get cluster.json from one of them again";
    throw new QuorateError("CONFIG_INVALID", why);
  }
  return {
    id,
    view,
    genesis: genesisDigest(crypto, view, origin ? originDigest(crypto, id, { clientsDigest, origin }) : clientsDigest),
    clients,
    signedRequests: file.signedRequests,
    maxClients: file.maxClients,
    origin,
  };
}

/**
 * A cluster founded from a charter stores this flag in `origin.instance`. Without it, `clients: "open"` and an empty
 * client list would give the same fingerprint.
 */
export function opennessOf(clients: ClusterFile["clients"]): number {
  return clients === "open" ? 1 : 0;
}

/**
 * The instances that each leader orders in a row, or 0 in the fault model "plain".
 * @throws QuorateError CONFIG_INVALID for "malicious" without `signedRequests`, and for "plain" with `rotation`
 */
export function rotationOf({ faultModel, rotation, signedRequests }: ClusterFile): number {
  if (faultModel !== "malicious") {
    if (rotation === undefined) return 0;
    throw new QuorateError("CONFIG_INVALID", 'rotation: leaders rotate only with faultModel "malicious"');
  }
  if (!signedRequests) {
    throw new QuorateError("CONFIG_INVALID", 'signedRequests: must be true with faultModel "malicious"');
  }
  return rotation ?? ROTATION_DEFAULT;
}

/** For a cluster with an `origin`, this digest replaces `clientsDigest` as an input of the genesis digest. */
function originDigest(
  crypto: VerifyingCrypto,
  id: Digest,
  founded: { clientsDigest: Digest; origin: ClusterOrigin },
): Digest {
  const { clusterId, root, instance, snapshot, revisionOffset } = founded.origin;
  const writer = writeTag(new Writer(256), "quorate/origin/1", id).rawLatin1(founded.clientsDigest);
  writer.raw(fromHex(clusterId)).raw(fromHex(root)).u53(instance).raw(fromHex(snapshot)).u53(revisionOffset);
  return crypto.sha256(writer.view());
}

export function clusterFileText(file: ClusterFile): string {
  return `${JSON.stringify(file, null, 2)}\n`;
}

export function shortId(digest: Digest): string {
  return hex(digest).slice(0, 8);
}
