/** A connected client on fake replicas that run the real key-value service at level 2. */

import type { ServiceState } from "../../../server/service/contract.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import type { StoreHistory } from "../../../server/service/store/contract.ts";
import { STORE_LEVEL } from "../../support/levels.ts";
import { FakeClock, FakeCluster } from "./fake-replicas.ts";
import { serveWatches } from "./fake-watches.ts";
import { answerOf, opened } from "./fixture.ts";

class RaisedService extends KvService {
  onBatch: () => void = () => undefined;

  constructor(state: ServiceState, level: () => number) {
    super(state, level);
  }

  override endBatch(): void {
    super.endBatch();
    this.onBatch();
  }
}

export async function connectedToService(level = () => STORE_LEVEL as number) {
  const clock = new FakeClock();
  const services: RaisedService[] = [];
  const service = (state: ServiceState) => {
    const raised = new RaisedService(state, level);
    services.push(raised);
    return raised;
  };
  const cluster = new FakeCluster({ clock, service });
  const [only] = services;
  if (!only) throw new Error("the cluster has no service");
  only.onBatch = serveWatches(cluster, () => only.history as StoreHistory);
  return { clock, cluster, kv: await answerOf(clock, opened(cluster, clock)) };
}
