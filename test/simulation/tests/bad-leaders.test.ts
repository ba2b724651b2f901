// Tier: simulation
/**
 * Misbehaving leaders are replaced within a bound, checked in virtual time (protocol section 5). The bound is in
 * request timeouts, counted from the first request that the leader delays. Afterwards every client finishes.
 */
import { describe, expect, it } from "vitest";
import type { Digest } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeBatch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import { Checkers } from "../checkers/all.ts";
import { assertLinearizable } from "../checkers/wire-history.ts";
import type { Attacker, Outgoing } from "../contract.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const REQUEST_TIMEOUT_US = 1_000_000;
const CLIENTS = 3;

/** How the leader alters its proposals. It also stays silent in leader changes; its other messages are correct. */
type Twist = (propose: MessageOf<"PROPOSE">, to: number, victim: Digest) => Partial<Outgoing> | null;

function attacker(twist: Twist, victim: () => Digest): Attacker {
  return {
    rewrite(outgoing) {
      const { message, to } = outgoing;
      if (message.type === "STOP" || message.type === "STOPDATA" || message.type === "SYNC") return [];
      if (message.type !== "PROPOSE") return [outgoing];
      const twisted = twist(message, to, victim());
      return twisted ? [{ ...outgoing, ...twisted }] : [];
    },
    observe: () => undefined,
    idle: () => [],
  };
}

function without(propose: MessageOf<"PROPOSE">, victim: Digest): Partial<Outgoing> {
  const { instance, timestampMs, requests } = decodeBatch(nodeCrypto, propose.batch);
  const kept = requests.map((request) => request.client !== victim);
  const left = requests.filter((_, at) => kept[at]).map((request) => request.bytes);
  const batch = encodeBatch({ instance, timestampMs, requests: left });
  return { message: { ...propose, batch, envelopes: propose.envelopes.filter((_, at) => kept[at]) } };
}

function later(propose: MessageOf<"PROPOSE">): Partial<Outgoing> {
  const { instance, timestampMs, requests } = decodeBatch(nodeCrypto, propose.batch);
  const batch = encodeBatch({
    instance,
    timestampMs: timestampMs + 1,
    requests: requests.map((request) => request.bytes),
  });
  return { message: { ...propose, batch } };
}

const LEADERS: readonly (readonly [what: string, boundT: number, twist: Twist])[] = [
  ["sends no proposals", 2.5, () => null],
  ["equivocates", 2.5, (propose, to) => (to === 1 ? {} : later(propose))],
  ["censors a client", 2.5, (propose, _, victim) => without(propose, victim)],
  ["delays its proposals by 0.9 request timeouts", 9, () => ({ delayUs: 0.9 * REQUEST_TIMEOUT_US })],
  ["delays its proposals by 0.3 request timeouts", 5, () => ({ delayUs: 0.3 * REQUEST_TIMEOUT_US })],
  ["proposes malformed batches", 0.5, (propose) => ({ message: { ...propose, batch: propose.batch.slice(3) } })],
];

describe("leader replacement", () => {
  it.each(LEADERS)(
    "a leader that %s is replaced within %s request timeouts, and every client finishes",
    async (_, boundT, twist) => {
      const drawn = drawOddPlan(1);
      const firstUs = new Map<Digest, number>();
      const world = new World({
        seed: 1,
        n: 4,
        f: 1,
        clients: CLIENTS,
        workload: { ...drawn.workload, commands: 150, callers: 2, thinkUs: 20_000, readShare: 0.1, timeoutMs: 20_000 },
        consensus: { ...drawn.consensus, requestTimeoutMs: REQUEST_TIMEOUT_US / 1000 },
        checkpointPeriod: 1_000,
        signedRequests: false,
        observers: ({ crypto, cluster, ...made }) => [
          new Checkers({
            crypto,
            cluster: cluster.id,
            genesis: cluster.genesis,
            maxClients: cluster.maxClients,
            view: cluster.view,
            memoryLimits: {},
            livenessUs: 60 * REQUEST_TIMEOUT_US,
          }),
          {
            issued: ({ client, request }) => {
              if (request.kind === "ordered" && !firstUs.has(client)) firstUs.set(client, made.scheduler.nowUs);
            },
          },
        ],
      });
      const victim = (): Digest => world.clients[0]?.id ?? "";
      world.corrupt(0, () => attacker(twist, victim));
      world.start();
      await world.run({ untilUs: 60 * REQUEST_TIMEOUT_US, done: () => world.highestRegency > 0 });
      expect(world.highestRegency).toBe(1);
      const sinceUs = firstUs.get(victim()) ?? Number.NaN;
      expect((world.nowUs - sinceUs) / REQUEST_TIMEOUT_US).toBeLessThanOrEqual(boundT);
      for (const client of world.clients) client.finish();
      const finished = (): boolean => world.clients.every((client) => client.finished);
      await world.run({ untilUs: 120 * REQUEST_TIMEOUT_US, done: finished });
      expect(finished()).toBe(true);
      expect(assertLinearizable(world.calls)).toBe("ok");
    },
  );
});
