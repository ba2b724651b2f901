/** The executor's constructor options. */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { RecordLimits } from "../../protocol/governance/record.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { ClientTableLimits } from "./clients/client-table.ts";
import type { ServiceFactory, StoredState } from "./contract.ts";
import type { CacheLimit } from "./state.ts";

/** The parts of the cluster file that execution needs. */
export interface Founding {
  readonly cluster: Digest;
  /** The clients with all rights; "open" means every client. */
  readonly clients: "open" | ReadonlySet<Digest>;
  readonly view: View;
  readonly maxClients: number;
}

export function foundingOf({ id, clients, view, maxClients }: Cluster): Founding {
  return { cluster: id, clients, view, maxClients };
}

interface OtherLimits {
  readonly record: RecordLimits;
  /** Replaces `ACCOUNT_WORK_MAX`. The bound of a whole batch follows it. */
  readonly accountWorkMax: number;
}

export interface ExecutorOptions extends Founding, CacheLimit {
  readonly crypto: Crypto;
  readonly stored: StoredState;
  readonly applied: Position;
  readonly service: ServiceFactory;
  /** Only for tests. The limits must be the same on every replica. */
  readonly limits?: Partial<Omit<ClientTableLimits, "maxClients"> & OtherLimits> | undefined;
  /** Only for tests: the newest level that can be executed. */
  readonly levelNewest?: number | undefined;
}
