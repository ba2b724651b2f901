/** The messages between the page of `kv ui` and its local server, as JSON. */

import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import type { StatusAnswer } from "../cluster/replica-status.ts";
import type { LocalReplica } from "../local/conditions.ts";

/** Answer to GET /api/cluster: what the page needs to connect to the replicas itself. */
export interface ClusterAnswer {
  readonly cluster: ClusterFile;
  /** The content of the client's key file. */
  readonly keyFile: string;
  /** True if the page must connect with wss:. */
  readonly secure: boolean;
  /** The verified views and addresses that `kv` has stored beside the cluster file, as base64, or null. */
  readonly views: string | null;
  readonly addresses: string | null;
}

/** Answer to GET /api/status. */
export interface StatusReport {
  readonly replicas: readonly StatusAnswer[];
  /** The replicas that `kv dev` runs on this machine. Null if no `kv dev` runs this cluster. */
  readonly local: readonly LocalReplica[] | null;
}
