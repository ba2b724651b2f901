/** A member repeats only its own PROPOSEs, or the others would accuse it (protocol section 4, "Restart rules"). */
import { expect, it } from "vitest";
import {
  type Certificate,
  type Message,
  type MessageOf,
  stopDataStatement,
  writeStatement,
} from "../../../../protocol/ordering/messages.ts";
import { CLUSTER, CoreCluster, type SimulatedReplica, signerOf } from "../../../simulation/core-cluster.ts";

const [A, FAULTY, NEXT, B] = [0, 1, 2, 3];

/** Rotating leaders. The faulty member's core is down, and the test sends its messages. */
class Play {
  /** Links that deliver nothing for now. */
  slow: string[] = [];
  readonly #sent: { from: number; message: Message }[] = [];
  readonly cluster = new CoreCluster({
    n: 4,
    seed: 1,
    rotation: 3,
    tap: (from, effect) => {
      if (effect.type === "broadcast" || effect.type === "send") this.#sent.push({ from, message: effect.message });
    },
  });

  flush(): void {
    const { cluster } = this;
    const next = (): (() => unknown) | null => {
      for (const replica of cluster.replicas.filter(({ up }) => up)) {
        if (replica.verifying.length > 0) return () => cluster.verifyOne(replica);
        if (replica.journaling.length > 0) return () => cluster.journalOne(replica);
        if ((replica.toExecute[0]?.instance ?? Infinity) <= replica.durableUpTo)
          return () => cluster.executeOne(replica);
      }
      const link = [...cluster.links].find(([name, queue]) => queue.length > 0 && !this.slow.includes(name));
      return link ? () => cluster.deliverOne(link[0]) : null;
    };
    for (let step = next(); step; step = next()) step();
  }

  /** Lets time pass until the member has sent such a message. */
  await<T extends Message["type"]>(from: number, type: T, regency: number, instance?: number): MessageOf<T> {
    for (let left = 2_000; left > 0; left--) {
      const found = this.#sent.find(
        (each) =>
          each.from === from &&
          each.message.type === type &&
          each.message.regency === regency &&
          (instance === undefined || ("instance" in each.message && each.message.instance === instance)),
      );
      if (found) return found.message as MessageOf<T>;
      this.cluster.tick(10_000);
      this.flush();
    }
    throw new Error(`member ${from} sends no ${type}`);
  }

  tell(to: readonly number[], message: Message): void {
    for (const id of to) this.cluster.receive(this.cluster.replicas[id] as SimulatedReplica, FAULTY, message as never);
    this.flush();
  }

  vote(to: readonly number[], { instance, digest }: MessageOf<"WRITE">, regency: number): void {
    const place = { view: 0, regency, instance, digest };
    this.tell(to, { type: "WRITE", ...place, signature: signerOf(FAULTY)(writeStatement(CLUSTER, place)) });
    this.tell(to, { type: "ACCEPT", ...place });
  }
}

it("the next leader does not repeat the PROPOSE of an instance that a late SYNC has it vote on again", () => {
  const play = new Play();
  const { cluster } = play;
  cluster.crash(FAULTY, 0);
  cluster.tick(20_000);
  play.flush();
  // NEXT gets the batch of instance 1, and then loses its links.
  play.slow = [`${NEXT}>${A}`, `${NEXT}>${B}`, `${B}>${NEXT}`];
  cluster.request({ to: [A, B] });
  const first = { propose: play.await(A, "PROPOSE", 0, 1), write: play.await(A, "WRITE", 0, 1) };
  for (const other of [A, B]) cluster.cut(NEXT, other);
  play.vote([A, B], first.write, 0);
  // The faulty member withholds its WRITE for instance 2, so only it has a certificate.
  cluster.request({ to: [A, B] });
  const second = { propose: play.await(A, "PROPOSE", 0, 2), write: play.await(B, "WRITE", 0, 2) };
  const place = { view: 0, regency: 0, instance: 2, digest: second.write.digest };
  const votes = [A, FAULTY, B].map((replica) => ({
    replica,
    signature: signerOf(replica)(writeStatement(CLUSTER, place)),
  }));
  play.tell([A, B], { type: "STOP", view: 0, regency: 1, named: [] });
  const others = [A, B].map((replica) => {
    const { record, signature } = play.await(replica, "STOPDATA", 1);
    return { replica, record, signature };
  });
  // As synchronizer, it sends two valid SYNCs. That for NEXT stays pending, because NEXT lacks instance 1.
  play.slow = [`${NEXT}>${A}`, `${NEXT}>${B}`];
  for (const other of [A, B]) cluster.reconnect(NEXT, other);
  const sync = (record: Certificate | null, { batch }: MessageOf<"PROPOSE">): Message => {
    const signature = signerOf(FAULTY)(stopDataStatement(CLUSTER, { view: 0, regency: 1, replica: FAULTY }, record));
    const stopData = [...others, { replica: FAULTY, record, signature }];
    return { type: "SYNC", view: 0, regency: 1, stopData, batch, envelopes: [] };
  };
  play.tell([NEXT], sync({ ...place, votes }, second.propose));
  play.tell([A, B], sync(null, first.propose));
  play.vote([A, B, NEXT], first.write, 1);
  // It leads instance 2, while A is cut off.
  play.slow = [];
  for (const other of [NEXT, B]) cluster.cut(A, other);
  play.flush();
  play.tell([NEXT, B], { ...second.propose, regency: 1 });
  play.vote([NEXT, B], second.write, 1);
  expect(cluster.replicas[NEXT]?.core.state).toMatchObject({ leader: NEXT, lastDecided: { instance: 2 } });
  // Any BATCH makes NEXT act on its pending SYNC.
  play.tell([NEXT], { type: "BATCH", ...place, regency: 1, instance: 99, batch: new Uint8Array(0) });
  cluster.reconnect(A, NEXT);
  play.flush();
  expect(cluster.misbehaviour.filter(({ replica }) => replica !== FAULTY)).toEqual([]);
});
