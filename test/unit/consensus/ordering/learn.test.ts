import { expect, it, onTestFinished, vi } from "vitest";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { Chain } from "../../../../server/consensus/agreement/chain.ts";
import { CoreCluster, type SimulatedReplica } from "../../../simulation/core-cluster.ts";

it("a lagging replica journals the batches that it catches up on in order, even if buffered messages decide a later one", () => {
  const missed: { from: number; message: Message }[] = [];
  const ordering = new Set(["PROPOSE", "WRITE", "ACCEPT"]);
  const cluster = new CoreCluster({
    n: 4,
    seed: 1,
    liar: (from, to, message) => {
      if (to !== 3 || !ordering.has(message.type)) return [message];
      missed.push({ from, message });
      return [];
    },
  });
  for (let index = 0; index < 4; index++) {
    cluster.request({ to: [0, 1, 2] });
    cluster.settle(1);
  }
  const late = cluster.replicas[3] as SimulatedReplica;
  expect(late.core.lastDecided).toBe(0);
  for (const { from, message } of missed) {
    if (message.type === "PROPOSE" || (message.type === "ACCEPT" && message.instance > 1)) {
      cluster.receive(late, from, message);
    }
  }
  cluster.settle(10);
  const top = cluster.heights()[0] as number;
  expect(top).toBeGreaterThan(2);
  expect(late.core.lastDecided).toBe(top);
  expect([...late.disk.instances.keys()]).toEqual(Array.from({ length: top }, (_, index) => index + 1));
});

it.each(["its messages", "a peer's log"])(
  "a replica that gets a missed instance from %s decides the buffered ones after it, and none inside another",
  (source) => {
    const missed: { from: number; message: Message }[] = [];
    let holds = true;
    const liar = (from: number, to: number, message: Message): Message[] => {
      const isFirst = "instance" in message && message.instance === 1;
      if (!holds || to !== 3 || !(isFirst || message.type === "STATUS" || message.type === "HISTORY")) return [message];
      if (isFirst) missed.push({ from, message });
      return [];
    };
    const cluster = new CoreCluster({ n: 4, seed: 1, liar });
    for (let index = 0; index < 4; index++) {
      cluster.request({ to: [0, 1, 2] });
      cluster.settle(2);
    }
    expect(cluster.heights()).toEqual([4, 4, 4, 0]);

    const { decide } = Chain.prototype;
    const steps: string[] = [];
    const spy = vi.spyOn(Chain.prototype, "decide").mockImplementation(function (this: Chain, candidate, certificate) {
      steps.push("(");
      decide.call(this, candidate, certificate);
      steps.push(")");
    });
    onTestFinished(() => spy.mockRestore());
    holds = false;
    const late = cluster.replicas[3] as SimulatedReplica;
    if (source === "its messages") for (const { from, message } of missed) cluster.receive(late, from, message);
    else cluster.settle(10);
    expect(steps.join("")).toBe("()()()()");
  },
);
