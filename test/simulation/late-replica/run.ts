/**
 * Gives the broadcasts of one recording to a slow replica in many orders, with losses, restarts, held proposals and, in
 * mode bft, a liar. Whole clusters rarely reach these states, because their members are too close to each other.
 */
import type { Mode } from "../../../protocol/ordering/view.ts";
import { OrderingPolicy } from "../../../server/consensus/policy/ordering-policy.ts";
import { type Random, seeded } from "../random.ts";
import { drawLie } from "./lies.ts";
import { Recording, type Sent } from "./recording.ts";
import { SlowReplica } from "./slow-replica.ts";

export const ORDERS = 60;

export interface Task {
  readonly seed: number;
  readonly mode: Mode;
}

export interface Outcome {
  readonly decisions: number;
  /** The inputs of the failed order, and then its error. */
  readonly failure: string | null;
}

export function runLateReplica({ seed, mode }: Task): Outcome {
  const recording = withTimeliness(
    () => true,
    () => new Recording(seed, mode),
  );
  let decisions = 0;
  for (let order = 0; order < ORDERS; order++) {
    const random = seeded(seed * ORDERS + order);
    const lines: string[] = [];
    try {
      const replica = new SlowReplica(recording, random, (line) => lines.push(line));
      withTimeliness(drawTimeliness(replica, random), () => replay(recording, replica, random));
      decisions += replica.decided.size;
    } catch (error) {
      return { decisions, failure: [`order ${order}: ${error}`, lines.join("; "), (error as Error).stack].join("\n") };
    }
  }
  return { decisions, failure: null };
}

type IsTimely = OrderingPolicy["isTimely"];

/** A proposal that is not timely is held: for a random time, or until the worst moment, in the middle of a decision. */
function drawTimeliness(replica: SlowReplica, random: Random): IsTimely {
  const share = random.pick([0.3, 0.5, 1, null, null]);
  if (share !== null) return () => random.chance(share);
  const coins = new Map<object, boolean>();
  return (batch) => {
    if (!coins.has(batch)) coins.set(batch, random.chance(0.6));
    return coins.get(batch) || replica.isDeciding;
  };
}

function withTimeliness<T>(isTimely: IsTimely, run: () => T): T {
  const real = OrderingPolicy.prototype.isTimely;
  OrderingPolicy.prototype.isTimely = isTimely;
  try {
    return run();
  } finally {
    OrderingPolicy.prototype.isTimely = real;
  }
}

function replay(recording: Recording, replica: SlowReplica, random: Random): void {
  const { cluster, otherIds, link } = recording;
  const liar = cluster.view.mode === "bft" && random.chance(0.6) ? random.pick(otherIds) : null;
  const inputs = drawOrder(recording.sent, { random, liar, members: otherIds.length });
  const jobs = (["finishVerification", "finishWrite", "finishExecution", "finishFetch"] as const).map((finish) => {
    const speed = random.pick([0.95, 0.95, 0.6, 0.1]);
    return () => random.chance(speed) && replica[finish]();
  });
  const [restartChance, tickChance] = [random.pick([0, 0, 0.01, 0.04]), random.pick([0.03, 0.15])];
  replica.tick(0);
  for (const next of [...inputs, ...Array<null>(8).fill(null)]) {
    if (next) replica.receive(next);
    while (liar !== null && random.chance(0.4))
      replica.receive({ from: liar, message: drawLie(recording, liar, replica.core, random) });
    if (!next || random.chance(next.message.type === "STATUS" ? 0.7 : tickChance))
      replica.tick(random.pick([60_000, 400_000]));
    while (jobs.filter((finish) => finish()).length > 0);
    if (random.chance(0.02)) replica.releaseStarved();
    if (link && random.chance(0.003)) replica.step({ type: "viewLink", link });
    if (random.chance(restartChance)) replica.restart({ cleanly: random.chance(0.5) });
  }
}

/**
 * The messages of one kind and round share a fate: they are lost or shifted, as a whole or in part. The last STATUS of
 * each member comes at any time.
 */
function drawOrder(
  sent: readonly Sent[],
  { random, liar, members }: { random: Random; liar: number | null; members: number },
): Sent[] {
  const [spread, hearsStops] = [random.pick([1, 5, 30]), random.chance(0.3)];
  // It may have to learn the rest from the log.
  const heardUpTo = random.chance(0.3) ? random.below(sent.length) : sent.length;
  const acceptShares = random.pick([[1], [1, 0.5, 0, 0], [1, 0.5, 0, 0]]);
  const fates = new Map<string, { kept: number; shift: number }>();
  const fateOf = ({ message }: Sent) => {
    const name = `${message.type} ${message.regency} ${"instance" in message ? message.instance : ""}`;
    const fate = fates.get(name) ?? {
      kept: random.pick(message.type.endsWith("ACCEPT") ? acceptShares : [1, 1, 1, 1, 0.5, 0]),
      shift: random.chance(0.1) ? (random.next() - 0.5) * sent.length : 0,
    };
    fates.set(name, fate);
    return fate;
  };
  const placed = sent.slice(0, heardUpTo).flatMap((each, at) => {
    const { from, message } = each;
    const { kept, shift } = fateOf(each);
    if (message.type === "STATUS" || (message.type === "STOP" && !hearsStops) || !random.chance(kept)) return [];
    const isForged = from === liar && message.type === "WRITE" && random.chance(0.7);
    const told = isForged ? { ...message, signature: new Uint8Array(64) } : message;
    return [{ from, message: told, place: at + shift + random.next() * spread }];
  });
  const statusAt = random.next() * sent.length;
  const statuses = sent
    .filter(({ message }) => message.type === "STATUS")
    .slice(-members)
    .filter(() => random.chance(0.7))
    .map((each) => ({ ...each, place: statusAt + random.next() * spread }));
  return [...placed, ...statuses].sort((a, b) => a.place - b.place);
}
