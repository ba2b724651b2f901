/** A connected client on fake replicas that run the real key-value service at level 2. */

import type { Clock } from "../../../client/base/ports.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { ServiceState } from "../../../server/service/contract.ts";
import type { StoreHistory } from "../../../server/service/store/contract.ts";
import { FakeClock, FakeCluster } from "./fake-replicas.ts";
import { serveWatches } from "./fake-watches.ts";
import { awaitResult, opened } from "./fixture.ts";
import { RuledService } from "./ruled-service.ts";

class RaisedService extends RuledService {
  onBatch: () => void = () => undefined;

  override endBatch(): void {
    super.endBatch();
    this.onBatch();
  }
}

export function serviceCluster(clock: Clock, level = () => LEVEL_NEWEST, policy: Record<string, string> = {}) {
  const services: RaisedService[] = [];
  const service = (state: ServiceState) => {
    const raised = new RaisedService(state, level, policy);
    services.push(raised);
    return raised;
  };
  const cluster = new FakeCluster({ clock, service });
  const [only] = services;
  if (!only) throw new Error("the cluster has no service");
  only.onBatch = serveWatches(cluster, () => only.history as StoreHistory);
  return { cluster, service: only };
}

export async function connectedToService(level?: () => number, policy?: Record<string, string>) {
  const clock = new FakeClock();
  const { cluster, service } = serviceCluster(clock, level, policy);
  return { clock, cluster, service, kv: await awaitResult(clock, opened(cluster, clock)) };
}
