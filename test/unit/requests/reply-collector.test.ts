/** The leader's part in answering clients for a quorum (protocol section 3, "Collected replies"). */
import { beforeEach, describe, expect, test } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeRequest } from "../../../protocol/ordering/request.ts";
import { macsByPlace, ReplyCollector } from "../../../server/requests/reply-collector.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { viewOfSize } from "../archive/fixture.ts";
import { TestClient } from "./intake-requests.ts";

const client = new TestClient("a client");
const request = decodeRequest(nodeCrypto, client.send().request);

/** A reply to the request at this place of the batch. */
function replyAt(place: number, bytes = 1): OrderedReply {
  const result = new Uint8Array(bytes);
  return { request: { ...request, sequence: place }, status: "OK", instance: 1, resultDigest: request.digest, result };
}

/** MACs that name their replica and their place. */
const macs = (replica: number, places: readonly (number | null)[]): Uint8Array =>
  macsByPlace(places.map((place) => (place === null ? null : `${replica}/${place}`.padEnd(16, "."))));

let delivered: string[];

function collectorOf(options: { n?: number; executedUpTo?: number } = {}): ReplyCollector {
  const { n = 4, executedUpTo = 0 } = options;
  return new ReplyCollector(viewOfSize(n), executedUpTo, (replies) => {
    for (const [reply, others] of replies) {
      const proofs = others.map(({ replica, mac }) => {
        const text = Buffer.from(mac).toString("latin1");
        expect(text, "the replica's own").toBe(`${replica}/${reply.request.sequence}`.padEnd(16, "."));
        return replica;
      });
      delivered.push(`${reply.request.sequence} by ${proofs.join(" ")}`);
    }
  });
}

beforeEach(() => {
  delivered = [];
});

describe("the leader, relaying replies with the followers' MACs", () => {
  test.each([
    { n: 4, others: [1, 2] },
    { n: 7, others: [1, 2, 3, 4] },
  ])("sends each reply once, when a quorum of the $n replicas, itself included, has given a MAC", ({ n, others }) => {
    const collector = collectorOf({ n });
    collector.executed(1, [replyAt(0), replyAt(1)]);
    for (const replica of others) {
      expect(delivered).toEqual([]);
      collector.add(replica, 1, macs(replica, [0, 1]));
    }
    const all = [`0 by ${others.join(" ")}`, `1 by ${others.join(" ")}`];
    expect(delivered).toEqual(all);
    collector.add(n - 1, 1, macs(n - 1, [0, 1]));
    collector.add(1, 1, macs(1, [0, 1]));
    expect(delivered, "what is late is dropped").toEqual(all);
  });

  test("sends a reply only after it has executed the request itself, however many MACs came before", () => {
    const collector = collectorOf();
    for (const replica of [1, 2, 3]) collector.add(replica, 1, macs(replica, [0]));
    expect(delivered).toEqual([]);
    collector.executed(1, [replyAt(0)]);
    expect(delivered).toEqual(["0 by 1 2"]);
  });

  test("matches MACs to replies by batch position, and skips positions without a MAC", () => {
    const collector = collectorOf();
    collector.executed(1, [replyAt(0), null, replyAt(2), replyAt(3)]);
    collector.add(1, 1, macs(1, [0, null, 2, null]));
    collector.add(2, 1, macs(2, [null, null, 2, 3]));
    expect(delivered).toEqual(["2 by 1 2"]);
    collector.add(3, 1, macs(3, [0, null, 2, 3]));
    expect(delivered).toEqual(["2 by 1 2", "0 by 1 3", "3 by 2 3"]);
  });

  test("counts two MAC lists from the same replica only once", () => {
    const collector = collectorOf();
    collector.add(1, 1, macs(1, [0]));
    collector.executed(1, [replyAt(0)]);
    collector.add(1, 1, macs(1, [0]));
    expect(delivered).toEqual([]);
    collector.add(3, 1, macs(3, [0]));
    expect(delivered).toEqual(["0 by 1 3"]);
  });

  test("treats truncated MACs as missing and ignores surplus ones", () => {
    const collector = collectorOf({ n: 7 });
    collector.executed(1, [replyAt(0), replyAt(1)]);
    collector.add(1, 1, new Uint8Array(0));
    collector.add(2, 1, macs(2, [0, 1]).subarray(0, 31));
    collector.add(3, 1, macs(3, [0, 1, 2, 3]));
    for (const replica of [4, 5]) collector.add(replica, 1, macs(replica, [0, 1]));
    expect(delivered).toEqual(["0 by 2 3 4 5"]);
    collector.add(1, 1, macs(1, [0, 1]));
    expect(delivered, "only a replica's first list counts").toEqual(["0 by 2 3 4 5"]);
    collector.add(6, 1, macs(6, [0, 1]));
    expect(delivered).toEqual(["0 by 2 3 4 5", "1 by 3 4 5 6"]);
  });
});

describe("the leader's buffer of replies that wait for the followers' MACs", () => {
  const answer = (collector: ReplyCollector, instance: number): boolean => {
    delivered = [];
    for (const replica of [1, 2]) collector.add(replica, instance, macs(replica, [0]));
    return delivered.length > 0;
  };

  test("keeps only the replies of the last 64 instances", () => {
    const collector = collectorOf();
    for (let instance = 1; instance <= 100; instance++) collector.executed(instance, [replyAt(0)]);
    expect([36, 37, 100].map((instance) => answer(collector, instance))).toEqual([false, true, true]);
  });

  test("keeps at most 16 MiB but always the newest instance, and frees the space of sent replies", () => {
    const collector = collectorOf();
    const mebibyte = 1024 * 1024;
    for (let instance = 1; instance <= 20; instance++) collector.executed(instance, [replyAt(0, mebibyte)]);
    expect([5, 6, 20].map((instance) => answer(collector, instance))).toEqual([false, true, true]);
    for (const instance of [21, 22]) collector.executed(instance, [replyAt(0, mebibyte)]);
    expect([7, 22].map((instance) => answer(collector, instance))).toEqual([true, true]);
    collector.executed(23, [replyAt(0, 17 * mebibyte)]);
    expect([8, 23].map((instance) => answer(collector, instance))).toEqual([false, true]);
  });

  test("accepts early MACs only for the next 64 instances, even after many without such replies", () => {
    const collector = collectorOf({ executedUpTo: 1_000 });
    for (const replica of [1, 2]) {
      for (const instance of [1_000, 1_064, 1_065]) collector.add(replica, instance, macs(replica, [0]));
    }
    for (const instance of [1_000, 1_064, 1_065]) collector.executed(instance, [replyAt(0)]);
    expect(delivered).toEqual(["0 by 1 2"]);
    delivered = [];
    for (let instance = 1_066; instance <= 2_000; instance++) collector.executed(instance, null);
    for (const replica of [1, 2]) collector.add(replica, 2_001, macs(replica, [0]));
    collector.executed(2_001, [replyAt(0)]);
    expect(delivered).toEqual(["0 by 1 2"]);
  });
});

test("a follower's list of reply MACs for the leader has zeros at the batch positions without a MAC", () => {
  expect(macsByPlace([null, "x".repeat(16), null])).toEqual(
    Buffer.concat([new Uint8Array(16), utf8("x".repeat(16)), new Uint8Array(16)]),
  );
});

test("the leader counts the commands of replies that wait for MACs, which take far more memory than their bytes", () => {
  const collector = collectorOf();
  const reply = { ...replyAt(0), request: { ...request, sequence: 0, commands: Array(10_000).fill(new Uint8Array()) } };
  for (let instance = 1; instance <= 20; instance++) collector.executed(instance, [reply]);
  for (const instance of [1, 20]) for (const replica of [1, 2]) collector.add(replica, instance, macs(replica, [0]));
  expect(delivered).toHaveLength(1);
});
