/** The hint that tells clients whether to send requests only to the leader (protocol section 3). */

import type { CollectorHint } from "../../protocol/gateway/capabilities.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Gateway } from "../network/base/contract.ts";
import type { Space } from "../requests/space.ts";
import type { Core } from "./core.ts";
import type { Readiness } from "./readiness.ts";

interface HintingReplica {
  readonly core: Pick<Core, "regency" | "leads" | "behind" | "queue" | "wantsDirect">;
  readonly readiness: Pick<Readiness, "recovered" | "draining">;
  readonly space: Pick<Space, "diskFull" | "refusesSome">;
  readonly floods: { readonly crowded: boolean };
}

export class LeaderHint {
  readonly #view: View;
  readonly #replica: HintingReplica;
  #told = { regency: -1, collects: false, direct: false, full: false };

  constructor(view: View, replica: HintingReplica) {
    this.#view = view;
    this.#replica = replica;
  }

  get current(): CollectorHint {
    const { id: view, faultModel, rotation } = this.#view;
    const { core, readiness, space, floods } = this.#replica;
    const { regency, leads, behind, queue } = core;
    const able = readiness.recovered && !behind && !readiness.draining && !space.diskFull && rotation === 0;
    // If the leader is in cautious mode or its queue is nearly full, clients must send their requests to the other
    // replicas as well.
    const collects = leads && able && !queue.cautious && !floods.crowded && faultModel !== "malicious";
    return { view, regency, collects, direct: collects && core.wantsDirect, full: space.refusesSome };
  }

  announceIfChanged(gateway: Pick<Gateway, "collectorChanged"> | null): void {
    const { regency, collects, direct, full } = this.current;
    const told = this.#told;
    if (regency === told.regency && collects === told.collects && direct === told.direct && full === told.full) return;
    this.#told = { regency, collects, direct, full };
    gateway?.collectorChanged();
  }
}
