import { expect, it } from "vitest";
import type { MessageType } from "../../../../protocol/ordering/messages.ts";
import { CoreCluster } from "../../../simulation/core-cluster.ts";

/** Completes all pending work, except that messages of type `lost` are dropped and journal writes may be held. */
function work(cluster: CoreCluster, options: { lost?: MessageType; journals?: boolean }): void {
  const { lost, journals = true } = options;
  const deliver = (): void => {
    for (let pass = 0; pass < 50; pass++) {
      for (const [name, queue] of cluster.links) {
        while (queue.length > 0) {
          if (queue[0]?.type === lost) queue.shift();
          else cluster.deliverOne(name);
        }
      }
    }
  };
  cluster.tick(60_000);
  deliver();
  for (const replica of cluster.replicas) {
    while (journals && replica.journaling.length > 0) cluster.journalOne(replica);
    while (replica.verifying.length > 0) cluster.verifyOne(replica);
  }
  deliver();
}

it("a new leader that restarts during a leader change sends no SYNC in that term, and the next leader completes the change", () => {
  const syncs: string[] = [];
  const cluster = new CoreCluster({
    n: 4,
    seed: 1,
    probe: { sent: (from, to, message) => message.type === "SYNC" && syncs.push(`${from}>${to}`) },
  });
  for (const other of [1, 2, 3]) cluster.cut(0, other);
  cluster.request();
  const synchronizer = (): (typeof cluster.replicas)[number] | undefined => cluster.replicas[1];
  while (synchronizer()?.core.state.regency === 0) work(cluster, { lost: "STOPDATA" });
  work(cluster, { lost: "STOPDATA" });
  cluster.stopCleanly(1);
  cluster.restart(1);
  for (let pass = 0; pass < 2; pass++) work(cluster, { lost: "SYNC", journals: false });
  expect(syncs).toEqual([]);
  cluster.crash(1, 0);
  cluster.restart(1);
  for (let pass = 0; pass < 10; pass++) work(cluster, {});
  expect(syncs).toEqual(["2>1", "2>3"]);
  expect(cluster.heights().slice(1)).toEqual([1, 1, 1]);
});
