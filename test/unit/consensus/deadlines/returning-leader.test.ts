// Tier: slow-unit
/** A recovered replica joins one member's STOP for regency n, so a faulty leader can succeed itself (decision 015). */
import { expect, it } from "vitest";
import type { MessageOf } from "../../../../protocol/ordering/messages.ts";
import { DirectedCores } from "../../../simulation/directed-cores.ts";

const FOLLOWERS = [3, 1, 2];
const BATCH_SECONDS = 11;

it.each(["before", "after"])(
  "a leader that succeeds itself just %s a request's backstop cannot prolong the wait",
  (when) => {
    const cores = new DirectedCores(4, "bft");
    const { cluster } = cores;
    cores.run(1_000);
    cluster.request({ sequence: 1 });
    cores.run(1_000);
    cores.loseDisk(3);
    cores.restart(3);
    cores.run(20_000);

    // The leader ignores the victim, and trickles batches of its own.
    const startUs = cluster.nowUs;
    const seconds = () => (cluster.nowUs - startUs) / 1e6;
    let held = null as { message: MessageOf<"PROPOSE">; at: number } | null;
    cores.drops = (from, to, message) => {
      if (to === 0) return message.type === "FORWARD" || message.type === "ANNOUNCE";
      if (from !== 0) return false;
      if (message.type === "PROPOSE" && held?.message !== message) held = { message, at: seconds() };
      return ["PROPOSE", "STOP", "FORWARD", "ANNOUNCE"].includes(message.type);
    };
    const victim = cluster.request({ sequence: 2, to: FOLLOWERS });
    const followers = FOLLOWERS.map((id) => cores.replica(id));
    const isDone = () => followers.every(({ executedKeys }) => executedKeys.has(victim.key));
    let stopped = false;
    const isDue = () =>
      !stopped && (when === "before" ? seconds() >= 18 : cluster.suspicions.some(({ at }) => at !== 0));
    for (let sequence = 3; !isDone() && seconds() < 30;) {
      if (cores.core(0).queue.pending === 0)
        cluster.request({ sequence: 3 * sequence++, to: [0], text: "x".repeat(300_000) });
      if (held?.message.regency !== cores.core(1).regency) held = null;
      if (held && seconds() - held.at >= BATCH_SECONDS) {
        for (const follower of followers) cluster.receive(follower, 0, held.message);
        held = null;
      }
      for (const follower of held ? followers : [])
        cluster.input(follower, { type: "progress", from: 0, progress: { type: "PROPOSE", bytes: 2_700 } });
      cores.run(100, () => isDone() || isDue());
      if (!isDue()) continue;
      stopped = true;
      for (const follower of followers) cluster.receive(follower, 0, { type: "STOP", view: 0, regency: 4, named: [] });
    }
    expect(isDone()).toBe(true);
    expect(cluster.installed.filter(({ at }) => at === 1).map(({ regency }) => regency)).toEqual([1, 4, 5]);
  },
);
