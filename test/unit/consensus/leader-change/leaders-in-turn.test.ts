/** Rotating leaders (protocol section 5) in clusters of real cores. scenario/turns-*.txt show them step by step. */

import { describe, expect, it } from "vitest";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../protocol/ordering/request.ts";
import { leaderOf } from "../../../../protocol/ordering/view.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import { CoreCluster, ENVELOPE, type SimulatedReplica } from "../../../simulation/core-cluster.ts";
import { batchingOf } from "../queue/queue-model.ts";

const SIGNED = encodeEnvelope({
  view: 0,
  replier: 0,
  keys: null,
  authenticator: { type: "signature", signature: new Uint8Array(64), mac: "0123456789abcdef" },
});

function replica(cluster: CoreCluster, id: number): SimulatedReplica {
  return cluster.replicas[id] as SimulatedReplica;
}

describe("leader rotation", () => {
  it.each([
    [4, 1],
    [4, 2],
    [4, 5],
    [7, 1],
    [7, 3],
  ])(
    "with %i replicas that each lead %i instance(s) in a row, only the scheduled leader proposes each instance",
    (n, rotation) => {
      const proposers = new Map<string, Set<number>>();
      const cluster: CoreCluster = new CoreCluster({
        n,
        rotation,
        seed: n,
        probe: {
          sent: (from, _to, message) => {
            if (message.type !== "PROPOSE") return;
            const place = `${message.regency} ${message.instance}`;
            proposers.set(place, (proposers.get(place) ?? new Set()).add(from));
          },
        },
      });
      for (let index = 0; index < 40; index++) {
        cluster.request();
        for (let step = 0; step < 60; step++) cluster.randomStep();
      }
      cluster.settle();
      expect(new Set(cluster.heights()).size).toBe(1);
      expect(proposers.size).toBeGreaterThan(2 * rotation);
      for (const [place, from] of proposers) {
        const [regency, instance] = place.split(" ").map(Number) as [number, number];
        expect([...from]).toEqual([leaderOf(cluster.view, regency, instance)]);
      }
      expect(cluster.misbehaviour).toEqual([]);
    },
  );

  it("a crashed member's turn to lead costs the full timeout only the first time, and much less afterwards", () => {
    const cluster = new CoreCluster({ n: 4, rotation: 1, seed: 7, requestTimeoutMs: 1_000 });
    cluster.crash(2);
    const waits: number[] = [];
    for (let index = 0; index < 24; index++) {
      const beganUs = cluster.nowUs;
      cluster.request();
      const before = replica(cluster, 0).core.lastDecided;
      for (let round = 0; round < 400 && replica(cluster, 0).core.lastDecided === before; round++) cluster.settle(1);
      waits.push(cluster.nowUs - beganUs);
    }
    expect(replica(cluster, 0).core.state.onProbation).toEqual([2]);
    expect(replica(cluster, 0).core.state.regency).toBeGreaterThan(4);
    expect(waits.filter((waitUs) => waitUs > 1_500_000).length, "waits for the full timeout").toBe(1);
    expect(Math.max(...waits.slice(12))).toBeLessThan(750_000);
  });

  it("a member's resignation (STOP) is ignored before its turn to lead, and followed when repeated in its turn", () => {
    const cluster = new CoreCluster({ n: 4, rotation: 1, seed: 1 });
    const { core } = replica(cluster, 0);
    const stop: Message = { type: "STOP", view: 0, regency: 1, named: [] };
    const hear = (from: number): void => cluster.receive(replica(cluster, 0), from, stop);
    const resigning = leaderOf(cluster.view, 0, 3);
    hear(resigning);
    expect(core.state.wantedRegency, "it leads neither this turn nor the next").toBe(0);
    while (core.lastDecided < 2) {
      cluster.request();
      cluster.settle(20);
    }
    expect(core.lastDecided).toBe(2);
    expect(core.state.wantedRegency).toBe(0);
    hear(resigning);
    expect(core.state.wantedRegency).toBe(1);
  });

  it("a request that f+1 members forward is queued only with a signature, since any member may propose it", () => {
    const cluster = new CoreCluster({ n: 4, rotation: 1, seed: 1, authentic: () => false });
    const { bytes, key } = cluster.request({ to: [] });
    const hear = (from: number, envelope: Uint8Array): void => {
      const message: Message = { type: "FORWARD", view: 0, regency: 0, request: bytes, envelope };
      cluster.receive(replica(cluster, 0), from, message);
    };
    hear(1, SIGNED);
    hear(2, ENVELOPE);
    expect(replica(cluster, 0).core.queue.find(key)).toBeUndefined();
    hear(3, SIGNED);
    const taken = replica(cluster, 0).core.queue.find(key);
    const envelope = taken ? decodeEnvelope(taken.envelope) : null;
    expect(envelope && !isRejection(envelope) && envelope.authenticator.type).toBe("signature");
  });

  it("a proposal with an unsigned request is rejected, although f+1 other members have the request", () => {
    const cluster = new CoreCluster({ n: 4, rotation: 1, seed: 1, authentic: (id) => id !== 3 });
    const leader = leaderOf(cluster.view, 0, 1);
    const { bytes } = cluster.request({ to: [leader] });
    for (const from of [0, 1, 2]) {
      const message: Message = { type: "FORWARD", view: 0, regency: 0, request: bytes, envelope: ENVELOPE };
      if (from !== leader) cluster.receive(replica(cluster, 3), from, message);
    }
    cluster.settle(4);
    expect(cluster.misbehaviour).toContainEqual({ at: 3, replica: leader, code: "PROPOSE_UNSIGNED" });
  });

  it("a leader drops its plan to propose an empty batch once another leader's batch has been decided", () => {
    const options = {
      batchRequestsMax: 1,
      batchBytesMax: 1_000,
      batchWaitUs: 0,
      farUs: Number.POSITIVE_INFINITY,
      clockDriftMs: 1,
      requestTimeoutMs: 1,
      statusIntervalMs: 1,
      executionLagMax: 1,
      emptyLagMax: 1,
    };
    const batching = batchingOf(new RequestQueue(), options, 1);
    batching.wantEmpty();
    expect(batching.due(0, 0, LEVEL_NEWEST)).toBe(0);
    batching.decided([], 1);
    expect(batching.due(1, 1, LEVEL_NEWEST)).toBeNull();
    batching.wantEmpty();
    batching.take(1, 1);
    batching.wantEmpty();
    batching.decided([], 2);
    expect(batching.due(2, 2, LEVEL_NEWEST), "requested while the replica's own batch was in flight").toBe(0);
  });
});
