/** Replays each decided batch as `kv audit` does. */

import { Replay } from "../../apps/audit/replay.ts";
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Batch } from "../../protocol/ordering/batch.ts";
import type { World } from "../simulation/world.ts";

export class Audit {
  readonly entries = new Map<string, Uint8Array>();
  readonly replay: Replay;
  readonly #world: World;
  readonly #decided = new Map<number, { readonly batch: Batch; readonly digest: Digest }>();

  constructor(world: World) {
    const { crypto, cluster } = world;
    const applied = { instance: 0, digest: cluster.genesis, timestampMs: 0 };
    this.replay = new Replay({ crypto, cluster, stored: this.entries, applied });
    this.#world = world;
    world.effectWatchers.push(({ trusted }, effect) => {
      if (trusted && effect.type === "decide") this.#decided.set(effect.decision.instance, effect.decision);
    });
  }

  catchUp(): void {
    const { executor } = this.replay;
    for (;;) {
      const next = this.#decided.get(executor.applied.instance + 1);
      if (!next) return;
      for (const { type } of this.replay.execute(next.batch, next.digest))
        this.#world.trace.count(`fuzz: audited ${type}s`);
      for (const [name, value] of executor.takeGroup()?.changes ?? []) {
        if (value) this.entries.set(name, Buffer.from(value));
        else this.entries.delete(name);
      }
      executor.groupDurable();
    }
  }
}
