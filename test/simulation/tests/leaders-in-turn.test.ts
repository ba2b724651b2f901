// Tier: simulation
/**
 * In the malicious fault model, leaders that misbehave in their turn are replaced within a bound, checked in virtual
 * time (protocol section 5, "Rotating leaders"). The bound is in request timeouts, counted from the first proposal of
 * that turn, or from when it was due.
 */
import { describe, expect, it } from "vitest";
import type { Digest } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { SOAK, variants } from "../../support/soak.ts";
import { Checkers } from "../checkers/all.ts";
import { assertLinearizable } from "../checkers/wire-history.ts";
import type { Attacker, Outgoing } from "../contract.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const REQUEST_TIMEOUT_US = 1_000_000;
const CLIENTS = 3;
const LIAR = 1;
const ROTATION = 100;

interface Sent {
  readonly message: Outgoing["message"];
  readonly to: number;
  readonly clients: readonly Digest[];
}

/** How the liar alters a correct outgoing message. Null leaves it unchanged. */
type Twist = (sent: Sent) => readonly Partial<Outgoing>[] | null;

function selecting(propose: MessageOf<"PROPOSE">, keep: (client: Digest) => boolean): Partial<Outgoing> {
  const { instance, timestampMs, requests } = decodeBatch(nodeCrypto, propose.batch);
  const kept = requests.map((request) => keep(request.client));
  const left = requests.filter((_, at) => kept[at]).map((request) => request.bytes);
  const batch = encodeBatch({ instance, timestampMs, requests: left });
  return { message: { ...propose, batch, envelopes: propose.envelopes.filter((_, at) => kept[at]) } };
}

const proposals =
  (twist: (propose: MessageOf<"PROPOSE">, sent: Sent) => readonly Partial<Outgoing>[]): Twist =>
  (sent) =>
    sent.message.type === "PROPOSE" ? twist(sent.message, sent) : null;

type Leader = readonly [what: string, boundT: number, twist: Twist, rotation: number];

const LEADERS = variants<Leader, Leader>(
  [
    ["sends no proposals", 2.7, proposals(() => []), ROTATION],
    [
      "delays its proposals by 0.1 request timeouts",
      1.2,
      proposals(() => [{ delayUs: 0.1 * REQUEST_TIMEOUT_US }]),
      ROTATION,
    ],
    [
      "delays its proposals to one follower and withholds its WRITE vote",
      1.6,
      ({ message, to }) => {
        if (message.type === "WRITE") return [];
        return message.type === "PROPOSE" && to === 2 ? [{ delayUs: 0.15 * REQUEST_TIMEOUT_US }] : null;
      },
      ROTATION,
    ],
    [
      "serves only one client",
      1.1,
      proposals((propose, { clients }) => [selecting(propose, (client) => client === clients[0])]),
      // A turn of 100 such batches ends before the inclusion deadline.
      2 * ROTATION,
    ],
  ],
  [
    [
      "delays its proposals by 0.9 request timeouts",
      1.1,
      proposals(() => [{ delayUs: 0.9 * REQUEST_TIMEOUT_US }]),
      ROTATION,
    ],
    [
      "delays every second proposal by 0.2 request timeouts",
      1.4,
      proposals(({ instance }) => [{ delayUs: instance % 2 === 0 ? 0.2 * REQUEST_TIMEOUT_US : 0 }]),
      ROTATION,
    ],
    [
      "censors one client",
      1.1,
      proposals((propose, { clients }) => [selecting(propose, (client) => client !== clients[0])]),
      // A turn of 100 batches ends about when the inclusion deadline does.
      2 * ROTATION,
    ],
  ],
);

interface Run {
  readonly world: World;
  /** When the last turn of the liar began. */
  readonly beganUs: () => number;
}

function worldWith(twist: Twist | null, options: { rotation?: number; commands?: number } = {}): Run {
  const drawn = drawOddPlan(1);
  const { rotation = ROTATION, commands = 600 } = options;
  let beganUs = Number.NaN;
  let lastTurn = -1;
  const world: World = new World({
    seed: 1,
    n: 4,
    f: 1,
    clients: CLIENTS,
    workload: {
      ...drawn.workload,
      commands,
      callers: 2,
      thinkUs: 5_000,
      readShare: 0.1,
      timeoutMs: 20_000,
    },
    consensus: { ...drawn.consensus, requestTimeoutMs: REQUEST_TIMEOUT_US / 1000 },
    checkpointPeriod: 1_000,
    signedRequests: true,
    rotation,
    observers: ({ crypto, cluster }) => [
      new Checkers({
        crypto,
        cluster: cluster.id,
        genesis: cluster.genesis,
        maxClients: cluster.maxClients,
        view: cluster.view,
        memoryLimits: {},
        livenessUs: 60 * REQUEST_TIMEOUT_US,
      }),
    ],
  });
  const attacker: Attacker = {
    rewrite(outgoing, nowUs) {
      const { message, to } = outgoing;
      if (twist === null) return [outgoing];
      if (message.type === "STOP" || message.type === "STOPDATA" || message.type === "SYNC") return [];
      if (message.type === "PROPOSE") {
        const turn = Math.floor(message.instance / rotation);
        if (turn !== lastTurn) beganUs = nowUs;
        lastTurn = turn;
      }
      const twisted = twist({ message, to, clients: world.clients.map(({ id }) => id) });
      return twisted?.map((changed) => ({ ...outgoing, ...changed })) ?? [outgoing];
    },
    observe: () => undefined,
    idle: () => [],
  };
  world.corrupt(LIAR, () => attacker);
  world.start();
  return { world, beganUs: () => beganUs };
}

/** @returns the time at which every command was answered */
async function complete(world: World): Promise<number> {
  await world.run({ untilUs: 300 * REQUEST_TIMEOUT_US, done: () => world.clients.every((client) => client.idle) });
  const { nowUs } = world;
  await finish(world);
  return nowUs;
}

async function finish(world: World): Promise<void> {
  for (const client of world.clients) client.finish();
  const finished = (): boolean => world.clients.every((client) => client.finished);
  await world.run({ untilUs: 300 * REQUEST_TIMEOUT_US, done: finished });
  expect(finished()).toBe(true);
  expect(assertLinearizable(world.calls)).toBe("ok");
}

describe("leader rotation", () => {
  it.each(LEADERS)(
    "a leader that %s is replaced within %s request timeouts, and every client finishes",
    async (_, boundT, twist, rotation) => {
      const { world, beganUs } = worldWith(twist, { rotation });
      await world.run({ untilUs: 60 * REQUEST_TIMEOUT_US, done: () => world.highestRegency > 0 });
      expect(world.highestRegency).toBe(1);
      expect((world.nowUs - beganUs()) / REQUEST_TIMEOUT_US).toBeLessThanOrEqual(boundT);
      expect((world.nowUs - beganUs()) / REQUEST_TIMEOUT_US).toBeGreaterThan(boundT / 4);
      await finish(world);
    },
  );
});

describe("with rotating leaders", () => {
  it("correct leaders hand over without the leader-change protocol, however many instances each one leads", async () => {
    for (const rotation of variants([1, 5], [2, ROTATION])) {
      const { world } = worldWith(null, { rotation, commands: 60 });
      await complete(world);
      expect(world.highestRegency).toBe(0);
      const seen = world.machines.map(({ replica }) => replica?.core.state.handovers ?? 0);
      const turn = (instance: number): number => Math.floor(instance / rotation);
      expect(Math.max(...seen)).toBe(turn(world.decided + 1) - turn(1));
      expect(world.decided).toBeGreaterThan(30);
    }
  });

  if (SOAK)
    it("a leader that delays every proposal by 0.9 request timeouts less than doubles the workload's duration", async () => {
      const commands = 600;
      const { world: plain } = worldWith(null, { commands });
      const undisturbedUs = await complete(plain);
      const { world } = worldWith(
        proposals(() => [{ delayUs: 0.9 * REQUEST_TIMEOUT_US }]),
        { commands },
      );
      const disturbedUs = await complete(world);
      expect(world.highestRegency).toBeGreaterThan(2);
      expect(disturbedUs / undisturbedUs).toBeLessThan(2);
    });
});
