/**
 * Judges the service while a fault lasts (docs/concepts/guarantees.md). Correct clients write as fast as they can,
 * first in a healthy cluster and then beside faulty members, an odd client, or both. They must keep their share of the
 * writes, and a correct leader its place.
 */
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { ROTATION_DEFAULT } from "../../../protocol/ordering/view.ts";
import { Violation } from "../contract.ts";
import { RELIABLE } from "../network.ts";
import { seeded } from "../random.ts";
import { FaultFreeWorld, SECOND_US } from "./fault-free-world.ts";
import { FAILURES, leaveOldRequests, MEMBER_FAULTS, type MemberFault, prepareFaulty } from "./faulty-members.ts";
import { ODD_CLIENTS, ODD_ENDPOINT, type OddClientKind } from "./odd-clients.ts";
import { chargeForWork } from "./work-time.ts";

/** The share of their writes that correct clients keep beside faulty followers or an odd client, and beside both. */
export const SHARES = { one: 0.7, both: 0.5 } as const;
/**
 * The share that a client keeps if it cannot reach the leader. Its requests arrive one message later than those of the
 * others, and the leader does not wait for them. So it may be in only every second batch, and the relay needs a moment
 * to begin.
 */
const CUT_OFF_SHARE = 0.4;
/** A leader that has failed is replaced within this time. */
const REPLACED_US = 3.5 * SECOND_US;
/** Over distance, the two measurements last for so many delays. A write takes about five. */
const HEALTHY_DELAYS = 200;
const FAULTY_DELAYS = 600;
/** A request waits at most so long behind its own client's backlog (protocol section 8, "Urgent requests"). */
const BACKLOG_US = 12 * SECOND_US;
const SERVICE_SALT = 0x5e71ce;
const SERVICE_SEEDS = 0.05;

export interface ServicePlan {
  readonly seed: number;
  readonly n: number;
  readonly f: number;
  readonly mode: "bft" | "cft";
  readonly rotation: number;
  /** The shortest one-way delay of the network. */
  readonly delayUs: number;
  /** By member, how many times as long its work and its disk take. */
  readonly slowness?: readonly number[];
  readonly sessions: number;
  /** The faults of the last members, or of the first leader. */
  readonly followers: readonly MemberFault[];
  readonly leader: "silent" | "crashed" | null;
  readonly client: OddClientKind | null;
}

export function isServiceSeed(seed: number): boolean {
  return seeded(seed ^ SERVICE_SALT).chance(SERVICE_SEEDS);
}

export function drawServicePlan(seed: number): ServicePlan {
  const random = seeded(seed);
  const [n, f, mode] = random.chance(0.75)
    ? ([4, 1, "bft"] as const)
    : random.pick([[7, 2, "bft"] as const, [3, 1, "cft"] as const]);
  const who = random.pick([
    "followers",
    "followers",
    "followers",
    "client",
    "client",
    "client",
    "both",
    "leader",
  ] as const);
  const faults = Object.keys(mode === "cft" ? FAILURES : MEMBER_FAULTS) as MemberFault[];
  // Crash mode trusts the leader's word on requests, so wrong MACs deceive nobody.
  const clients = (Object.keys(ODD_CLIENTS) as OddClientKind[]).filter(
    (kind) => !(who === "both" && kind.includes("leader")) && !(mode === "cft" && kind === "deceives the leader"),
  );
  const client = who === "client" || who === "both" ? random.pick(clients) : null;
  const forged = client === "deceives the leader" || client === "shows the leader its requests late";
  return {
    seed: random.below(2 ** 31),
    n,
    f,
    mode,
    rotation: mode === "bft" && who === "client" && !forged && random.chance(0.2) ? ROTATION_DEFAULT : 0,
    delayUs: random.pick([1_000, 2_000, 4_000, 10_000, 10_000, 25_000, 25_000]),
    sessions: 1 + random.below(2),
    followers: who === "followers" || who === "both" ? Array.from({ length: f }, () => random.pick(faults)) : [],
    leader: who === "leader" ? random.pick(["silent", "crashed"] as const) : null,
    client,
    slowness: random.chance(0.7) ? Array.from({ length: n }, () => random.pick([0.5, 1, 2])) : [],
  };
}

export function kindsOfService({ followers, leader, client, delayUs }: ServicePlan): string[] {
  const faults = [...new Set(followers)].map((fault) => `follower: ${fault}`);
  if (leader) faults.push(`leader: ${leader}`);
  if (client) faults.push(`client that ${client}`);
  return [
    `level: ${LEVEL_NEWEST} from the start`,
    "settings: of a release, service judged",
    `service at a round trip of: ${delayUs / 500} ms`,
    ...faults.map((fault) => `service beside a ${fault}`),
  ];
}

export function serviceWorld(
  { seed, n, f, mode, rotation, delayUs }: ServicePlan,
  listener?: (line: string) => void,
): FaultFreeWorld {
  const world = new FaultFreeWorld({ seed, n, f, mode, rotation, ...(listener ? { listener } : {}) });
  world.network.profile = { ...RELIABLE, minUs: delayUs, meanUs: 200 };
  return world;
}

/** Returns the share of the writes that remained. @throws Violation */
export function judgeService(world: FaultFreeWorld, plan: ServicePlan): Promise<number> {
  const faults = plan.followers.map((fault, at) => [fault, plan.n - 1 - at] as const);
  const faulty = [...faults, ...(plan.leader ? [[plan.leader, 0] as const] : [])].map(([fault, id]) => {
    const machine = prepareFaulty(world, id);
    return () => MEMBER_FAULTS[fault](machine, world);
  });
  return world.play(300, async () => {
    if (plan.followers.includes("replays")) await leaveOldRequests(world, "correct");
    const step = plan.client && (await ODD_CLIENTS[plan.client](world));
    chargeForWork(world, plan.slowness);
    const endpoints = Array.from({ length: plan.sessions }, (_, at) => ODD_ENDPOINT + 1 + at);
    const sessions = await Promise.all(endpoints.map((endpoint) => world.connect("correct", endpoint)));
    const healthy = await world.writeRate(sessions, Math.max(0.7 * SECOND_US, HEALTHY_DELAYS * plan.delayUs));
    for (const begin of faulty) begin();
    let steps = 0;
    const repeat = async (): Promise<void> => {
      for (; step; steps++) await step();
    };
    repeat().catch((error: unknown) => world.scheduler.fail(error));
    // One leader change is allowed here: the next leader is cautious (protocol section 4, "Cautious mode").
    const replaced = plan.leader !== null || plan.client === "deceives the leader";
    if (replaced) await world.writeRate(sessions, plan.leader ? REPLACED_US : SECOND_US);
    const seconds = Math.max(
      plan.client === "shows the leader its requests late" ? 6 : 2.5,
      (FAULTY_DELAYS * plan.delayUs) / SECOND_US,
    );
    const share = (await world.writeRate(sessions, seconds * SECOND_US)) / healthy;
    const own = steps / seconds / (healthy / plan.sessions);
    const servedByUs = world.nowUs + BACKLOG_US;
    while (step && steps === 0 && world.nowUs < servedByUs) await world.writeRate(sessions, SECOND_US);
    const least = plan.client && plan.followers.length > 0 ? SHARES.both : SHARES.one;
    const violation = (what: string): Violation =>
      new Violation("service", `${what}: ${kindsOfService(plan).slice(2).join(", ")}`);
    if (world.highestRegency > (replaced ? 1 : 0)) throw violation(`${world.highestRegency} changes of the leader`);
    if (share < least) throw violation(`${share.toFixed(2)} of the writes remain`);
    if (plan.client === "cannot reach the leader" && own < CUT_OFF_SHARE)
      throw violation(`it keeps ${own.toFixed(2)} of its writes`);
    if (step && steps === 0) throw violation("the odd client is not served");
    return share;
  });
}
