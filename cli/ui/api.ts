/** The messages between the page of `kv ui` and its local server, as JSON. */

import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import type { StatusAnswer } from "../cluster/replica-status.ts";
import type { LocalReplica } from "../local/conditions.ts";

/** Answer to GET /api/cluster: what the page needs to connect to the replicas itself. */
export interface ClusterAnswer {
  readonly cluster: ClusterFile;
  /** The content of the client's key file. */
  readonly keyFile: string;
  /** The page must connect with wss:. */
  readonly secure: boolean;
  /** The verified views and addresses stored beside the cluster file, as base64. */
  readonly views: string | null;
  readonly addresses: string | null;
}

/** Answer to GET /api/status. */
export interface StatusReport {
  readonly replicas: readonly StatusAnswer[];
  /** Null unless a `kv dev` runs this cluster on this machine. */
  readonly local: readonly LocalReplica[] | null;
}
